package workloads

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"drover/engine"
	"drover/engine/lazy"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	workerapi "drover/worker/api"
	"drover/worker/keeper"
	"drover/worker/tmpfs"
	"drover/worker/tree"
)

// reservation implements tree.Reservation.
type reservation struct {
	h      *Host
	e      *entry
	id     migration.ID
	rec    record
	client *keeper.Client
	opts   engine.Options
	hold   engine.Hold
	files  sync.Mutex // is held while files are written here
	// inMemory is the size of the received tmpfs files, in bytes.
	inMemory atomic.Int64
	keeper   atomic.Int64 // the keeper's pid, fetched on demand
	importer *importer    // nil unless it is for a container
}

// Reserve implements tree.Host. It first removes an exited workload of the same name.
func (h *Host) Reserve(ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID) (tree.Reservation, error) {
	if err := errors.Join(inv.Spec.Validate(), id.Valid()); err != nil {
		return nil, err
	}
	e := h.entry(inv.Spec.Name)
	done, err := e.take(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	old := h.record(e)
	if old.Migration == id && old.Role == migration.Target {
		return h.reservationOf(ctx, e, old)
	}
	if err := old.notOlder(epoch); err != nil {
		return nil, err
	}
	if err := h.cfg.Fit(); err != nil {
		return nil, errs.New(errs.KindOf(err), "make place for workload %s: %w", e.name, err)
	}
	switch {
	case old.State == reserved:
		return nil, errs.New(errs.Conflict, "workload %s is just moving to this host, with migration %s", e.name, old.Migration)
	case old.State == workload.Fenced:
		return nil, errs.New(errs.Conflict, "workload %s left a stopped tree on this host when it moved away", e.name).
			WithNext("remove it with `drover rm %s --host HOST`, by this host's name", e.name)
	case old.alive():
		return nil, errs.New(errs.Conflict, "workload %s has a tree on this host, %s", e.name, old.State).WithNext("remove it with `drover rm --force %s`", e.name)
	case old.State != gone:
		if err := h.forget(ctx, e, old, dropOutput); err != nil {
			return nil, err
		}
		old = h.record(e)
	}
	s, err := h.reserve(ctx, e, old, inv, epoch, id)
	if err != nil {
		return nil, errs.New(errs.KindOf(err), "make place for workload %s: %w", e.name, err)
	}
	return s, nil
}

func (h *Host) reserve(ctx context.Context, e *entry, old record, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID) (*reservation, error) {
	old.Service.Returns = false // the service stays disarmed for the incoming tree
	p, err := h.planIncoming(ctx, inv)
	if err != nil {
		return nil, err
	}
	r := record{
		Spec: inv.Spec, Epoch: epoch, State: reserved, Boot: h.boot, Place: p,
		Migration: id, Role: migration.Target, KeepStopped: inv.StoppedPids, Options: inv.Options, Service: old.Service,
	}
	if err := h.awaitService(ctx, &r, inv); err != nil {
		return nil, err
	}
	if err := r.Place.mayUse(); err != nil {
		return nil, err
	}
	h.avoidPids(inv.HostPids())
	var u undo
	defer u.run(ctx, h)
	u.add(func(context.Context) error {
		if r.Service.New {
			old.Service = r.Service
			old.Service.departs()
		}
		err := h.put(e, old)
		h.giveBack(e)
		return err
	})
	u.add(func(ctx context.Context) error { return h.tearDown(ctx, r.Spec, r.Place, moveAway) })
	if err := h.put(e, r); err != nil {
		return nil, err
	}
	if r.Service.Arrives {
		if err := r.Service.Disarm(ctx); err != nil {
			return nil, err
		}
	}
	if err := h.receiveVolumes(&r, func() error { return h.put(e, r) }); err != nil {
		return nil, err
	}
	if err := h.put(e, r); err != nil { // record drover's directories before filling them
		return nil, err
	}
	if _, err := h.make(ctx, r.Spec, &r.Place, true); err != nil {
		return nil, err
	}
	if err := h.awaitPrograms(&r, inv.Mounts); err != nil {
		return nil, err
	}
	h.prepareLimits(r, inv.Settings.Limits) // now, to keep it out of the blackout
	if err := h.makeImages(e.name); err != nil {
		return nil, err
	}
	if err := h.put(e, r); err != nil {
		return nil, err
	}
	s, err := h.reservationOf(ctx, e, r)
	if err != nil {
		return nil, err
	}
	u.keep()
	return s, nil
}

func (h *Host) reservationOf(ctx context.Context, e *entry, r record) (*reservation, error) {
	s := &reservation{h: h, e: e, id: r.Migration, rec: r, client: h.client(e.name), opts: h.restoreOptions(r)}
	if r.Place.Container != nil {
		s.importer = newImporter()
	}
	if _, err := h.spawn(ctx, r.Spec, r.Place); err != nil {
		return nil, err
	}
	var err error
	if s.hold, err = s.client.HoldOf(ctx, true); err != nil {
		return nil, errs.New(errs.KindOf(err), "ask the keeper of workload %s: %w", e.name, err)
	}
	return s, nil
}

// restoreOptions maps the dump's external mounts to this host's directories.
func (h *Host) restoreOptions(r record) engine.Options {
	opts := withSafe(r.Options)
	opts.External, opts.Root = nil, ""
	if r.Spec.Kind != workload.Run {
		return opts
	}
	opts.Root = h.keeperDir(r.Spec.Name).Root()
	opts.External = []string{"mnt[" + outputKey + "]:" + h.store.output(r.Spec.Name)}
	for i, v := range r.Place.mounted() {
		opts.External = append(opts.External, "mnt["+volumeKey(i)+"]:"+v.At())
	}
	for n := range tmpfs.Most { // which of them come is not known yet
		opts.External = append(opts.External, "mnt["+tmpfsKey(n)+"]:"+tmpfs.Path(h.tmpfsDir(r.Spec.Name), n))
	}
	return opts
}

func (s *reservation) Cgroup() string          { return s.rec.Place.Cgroup }
func (s *reservation) Options() engine.Options { return s.opts }
func (s *reservation) Hold() engine.Hold       { return s.hold }
func (s *reservation) Images() string          { return s.h.images(s.e.name) }

func (s *reservation) Engine() engine.Engine {
	if s.importer != nil {
		return s.h.restorer(containerRebuilder{s.client, s}, s.rec)
	}
	return s.h.restorer(s.h.rebuilder(s.client, s.rec), s.rec)
}

func (s *reservation) Inherit() map[string]string {
	if path := s.h.netns(s.rec.Spec); path != "" {
		return map[string]string{netKey: path}
	}
	return nil
}

// Accept implements tree.Reservation. epoch is that of the verdict.
func (s *reservation) Accept(ctx context.Context, pid int, epoch migration.Epoch, stopped bool) error {
	done, err := s.e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := s.h.record(s.e)
	if r.Migration != s.id || r.Role != migration.Target {
		return errs.New(errs.Conflict, "migration %s has no place for workload %s here any more", s.id, s.e.name)
	}
	if err := r.notOlder(epoch); err != nil {
		return err
	}
	first := r.State == reserved
	if first {
		st, err := s.client.State(ctx)
		if err != nil {
			return err
		}
		if st.Pid != pid {
			return errs.New(errs.Conflict, "the keeper of workload %s has process %d, not %d", s.e.name, st.Pid, pid)
		}
		r.Pid, r.Birth, r.Epoch, r.Started = pid, st.Birth, epoch, time.Now().UTC()
		r.State = workload.Running
		if stopped {
			r.State = workload.Stopped
		} else {
			r.KeepStopped = nil
		}
	}
	// Unfence before saving, because the tree is unreachable until then. After a crash both are repeated.
	if err := s.h.unfence(ctx, r.Spec); err != nil {
		return err
	}
	if err := s.h.put(s.e, r); err != nil {
		return err
	}
	if first {
		s.h.follow(s.e)
	}
	// The tree runs: what follows is tidying up.
	if err := s.leaveTmpfs(ctx); err != nil {
		s.h.log.Error("files of a moved workload stay in memory if it unmounts them", "workload", s.e.name, "error", err)
	}
	if err := s.h.removeImages(s.e.name); err != nil {
		s.h.log.Error("cannot remove a moved workload's images", "workload", s.e.name, "error", err)
	}
	s.rec = r
	return nil
}

// Alive reports whether the accepted tree's root still runs.
func (s *reservation) Alive() (alive bool, code *int, signal int) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	r := s.h.record(s.e)
	if r.Migration != s.id || r.Pid == 0 {
		return false, nil, 0
	}
	known := func(known bool, code int) *int {
		if !known {
			return nil
		}
		return &code
	}
	st, err := s.client.State(ctx)
	switch {
	case err == nil && st.Pid == r.Pid && st.Exited:
		return false, known(st.Known, st.Code), st.Signal
	case err == nil && st.Pid == r.Pid:
		return true, nil, 0
	case r.State == workload.Exited:
		return false, known(r.ExitKnown, r.ExitCode), r.Signal
	}
	return sameProcess(r.Pid, r.Birth) && !gonePid(r.Pid), nil, 0
}

// Discard removes the reservation and its tree, even an accepted one. Idempotent.
func (s *reservation) Discard(ctx context.Context) error {
	s.files.Lock()
	defer s.files.Unlock()
	done, err := s.e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := s.h.record(s.e)
	if r.Migration != s.id || r.Role != migration.Target {
		return nil
	}
	// From here on, the tree's death is not reported as a workload's exit.
	r.State = reserved
	if err := s.h.put(s.e, r); err != nil {
		return err
	}
	return s.h.forget(ctx, s.e, r, moveAway)
}

// Vacate implements tree.Host.
func (h *Host) Vacate(ctx context.Context, id migration.ID) error {
	e := h.moved(id)
	if e == nil {
		return nil
	}
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := h.record(e)
	if r.Migration != id || r.Boot == h.boot {
		return nil
	}
	h.retireUnit(ctx, r)
	return h.forget(ctx, e, r, moveAway)
}

// Fills implements tree.Reservation.
func (s *reservation) Fills(ctx context.Context) error {
	f, err := s.Engine().Probe(ctx)
	if err == nil && !f.LazyPages {
		err = errs.New(errs.Unavailable, "CRIU or the kernel of this host cannot restore a tree without its memory: %s", strings.Join(f.Missing, "; "))
	}
	return err
}

// Fill implements tree.Reservation.
func (s *reservation) Fill(ctx context.Context, memory lazy.Files, eager bool) (letGo func(), err error) {
	return keeper.StartFiller(ctx, s.h.keeperDir(s.e.name), s.Images(), s.Cgroup(), memory, eager, s.h.cfg.Binary)
}

// Filling implements tree.Reservation.
func (s *reservation) Filling() (tree.Filling, error) {
	f, err := keeper.ReadFilling(s.h.keeperDir(s.e.name))
	return tree.Filling{Done: f.Done, All: f.All, Over: f.Over, Took: f.Took, Beats: f.Beats, Runnable: f.Runnable, CPU: f.CPU}, err
}
