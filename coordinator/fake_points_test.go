package coordinator

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// fakePoints are the restore points that a fake worker takes and keeps.
type fakePoints struct {
	taking map[string]*fakeTaking       // by workload
	kept   map[string][]workerapi.Point // by workload, the newest first
	keys   map[string]keyring.Secret    // by directory

	released bool // it has given its services back to their managers
	full     bool
	memory   int64     // that each tree takes, as its points say too
	broken   error     // is what it answers to each point
	started  time.Time // its worker
}

// opens refuses to restore from a point without its key.
func (p fakePoints) opens(dir string, key keyring.Secret) error {
	if !bytes.Equal(key, p.keys[dir]) && p.keys[dir] != nil {
		return errs.New(errs.Refused, "the key of %s has not come", dir)
	}
	return nil
}

// fakeTaking is one order to take points.
type fakeTaking struct {
	order workerapi.Protection
	said  workload.Points
}

// firstPoint is how long the first point of an order takes.
const firstPoint = 300 * time.Millisecond

func (h *fakeWorker) Protect(_ context.Context, name string, p workerapi.Protection) error {
	_, err := call(h, "Protect", func() (int, error) {
		t, err := h.tree(name)
		switch {
		case err != nil:
			return 0, err
		case t.state != workload.Running || t.epoch != p.Epoch:
			return 0, errs.New(errs.Conflict, "%s is %s at epoch %d, not %d", name, t.state, t.epoch, p.Epoch)
		}
		now := &fakeTaking{order: p, said: workload.Points{Every: p.Every, Order: p.Order}}
		h.points.taking[name] = now
		h.takeAfter(firstPoint, name, now)
		return 0, nil
	})
	return err
}

// takeAfter takes a point after d and then one every interval, as long as that is what the host was told last and the
// tree runs.
func (h *fakeWorker) takeAfter(d time.Duration, name string, now *fakeTaking) {
	time.AfterFunc(d, func() {
		h.world.mu.Lock()
		defer h.world.mu.Unlock()
		t := h.trees[name]
		if h.points.taking[name] != now || h.dead {
			return
		}
		if t == nil || t.state != workload.Running || t.epoch != now.order.Epoch {
			delete(h.points.taking, name)
			return
		}
		point := workerapi.Point{Workload: name, Epoch: t.epoch, Source: h.name, Time: time.Now().UTC(), Bytes: 1 << 20, Order: now.order.Order}
		point.Contents.Memory = h.points.memory
		before := now.said.Failing
		now.said.Late, now.said.Failing = "", map[string]workload.Failures{}
		for _, to := range now.order.To {
			if err := h.send(point, to, now.order); err != nil {
				now.said.Late = err.Error()
				now.said.Failing[to.Host] = workload.Failures{Count: before[to.Host].Count + 1, Why: err.Error()}
			}
		}
		if now.said.Late == "" {
			now.said.Newest = point.Time
		}
		h.takeAfter(now.order.Every, name, now)
	})
}

// send has another host keep a point, if it lives and the permit is good for that.
func (h *fakeWorker) send(p workerapi.Point, to workerapi.PointHost, order workerapi.Protection) error {
	other := h.world.hosts[to.Host]
	if other == nil || other.dead {
		return errs.New(errs.Unavailable, "host %s cannot be reached", to.Host)
	}
	if err := cmp.Or(other.points.broken, h.mayPass(to, migration.ID(p.Workload), p.Epoch, pki.Points)); err != nil {
		return err
	}
	p.Dir = fmt.Sprintf("/points/%s/%d", p.Workload, p.Time.UnixNano())
	if len(order.Key) != keyring.SecretSize {
		h.world.t.Errorf("%s sends points of %s that are not encrypted", h.name, p.Workload)
	}
	other.points.keys[p.Dir] = order.Key
	all := append(slices.Clone(other.points.kept[p.Workload]), p)
	slices.SortFunc(all, newestFirst)
	var times []time.Time
	for _, one := range all {
		times = append(times, one.Time)
	}
	keep := order.Keep.Keeps(times, time.Now())
	other.points.kept[p.Workload] = slices.DeleteFunc(all,
		func(one workerapi.Point) bool { return !slices.Contains(keep, one.Time) })
	return nil
}

func (h *fakeWorker) Unprotect(_ context.Context, name string) error {
	_, err := call(h, "Unprotect", func() (int, error) {
		delete(h.points.taking, name)
		return 0, nil
	})
	return err
}

func (h *fakeWorker) Points(_ context.Context, name string) ([]workerapi.Point, error) {
	return call(h, "Points", func() ([]workerapi.Point, error) { return slices.Clone(h.points.kept[name]), nil })
}

func (h *fakeWorker) Cede(_ context.Context, name string) error {
	h.world.mu.Lock()
	defer h.world.mu.Unlock()
	if h.points.released {
		return errs.New(errs.NotFound, "there is no workload %s", name)
	}
	return nil
}

func (h *fakeWorker) Holder(context.Context, string, workerapi.Address) (string, error) {
	return call(h, "Holder", func() (string, error) { return "", nil })
}

func (h *fakeWorker) DropPoints(_ context.Context, name string) error {
	_, err := call(h, "DropPoints", func() (int, error) {
		delete(h.points.kept, name)
		return 0, nil
	})
	return err
}

func (h *fakeWorker) MovePoints(_ context.Context, name string, m workerapi.PointsMove) error {
	_, err := call(h, "MovePoints", func() (int, error) {
		other := h.world.hosts[m.To.Host]
		if other == nil || other.dead {
			return 0, errs.New(errs.Unavailable, "host %s cannot be reached", m.To.Host)
		}
		if err := h.mayPass(m.To, migration.ID(name), m.Epoch, pki.MovedPoints); err != nil {
			return 0, err
		}
		other.points.kept[name] = append(other.points.kept[name], h.points.kept[name]...)
		slices.SortFunc(other.points.kept[name], newestFirst)
		if !m.Copy {
			delete(h.points.kept, name)
		}
		return 0, nil
	})
	return err
}

// mayPass fails the test unless the permit to send points to a host is for just that.
func (h *fakeWorker) mayPass(to workerapi.PointHost, name migration.ID, epoch migration.Epoch, direction string) error {
	cert, err := pki.ParseCertificate(to.Permit)
	if err != nil {
		return err
	}
	may, err := pki.CheckTransfer(cert, h.world.trust)
	want := pki.Transfer{Migration: name, Epoch: epoch, Source: h.name, Target: to.Host, Direction: direction}
	if err != nil || may != want {
		h.world.t.Errorf("%s sends points of %s to %s by a permit for %s: %v", h.name, name, to.Host, may, err)
	}
	return nil
}

func newestFirst(a, b workerapi.Point) int { return cmp.Compare(b.Time.UnixNano(), a.Time.UnixNano()) }

// keptPoints is what the host's heartbeat says of the points that it keeps.
func (h *fakeWorker) keptPoints() (all []workerapi.KeptPoints) {
	for name, points := range h.points.kept {
		all = append(all, workerapi.KeptPoints{Workload: name, Epoch: points[0].Epoch, Newest: points[0].Time,
			Count: len(points), Bytes: points[0].Bytes, Order: points[0].Order, Damage: points[0].Damage, KeyID: points[0].KeyID})
	}
	return all
}

// fence stops trees that the record has given to other hosts.
func (h *fakeWorker) fence(outdated map[string]migration.Epoch) {
	for name, epoch := range outdated {
		if t := h.trees[name]; t != nil && t.epoch < epoch &&
			(t.state == workload.Running || t.state == workload.Stopped) {
			t.state = workload.Fenced
			h.world.halt(name, h.name)
		}
	}
}
