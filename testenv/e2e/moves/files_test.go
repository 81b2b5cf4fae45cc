package moves

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"drover/internal/model/safety"
	"drover/testenv/cluster"
	"drover/testenv/host/disk"
	"drover/testenv/host/hosttest"
	"drover/testenv/witness"
)

// rooms are where the volume of one workload goes, on every host.
type rooms struct {
	ground *ground
	dir    string
	seen   *witness.Trace // of the workload
	places map[string]*witness.Place
}

// mountDisks gives every worker's host a disk for volumes.
func (a *arena) mountDisks(t *testing.T) {
	t.Helper()
	a.disks = map[string]*disk.Disk{}
	for _, w := range a.Workers {
		d, err := disk.New(t.Context(), 320<<20) // the doctor wants 64 MiB left, and databases come to lie there twice
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Mount(t.Context(), w.Host, volumesDir); err != nil {
			t.Fatal(err)
		}
		a.disks[w.Name] = d
	}
}

// forgetPast frees what the disks remember of moves that are over.
func (a *arena) forgetPast() {
	for _, d := range a.disks {
		d.Begin()
	}
}

// furnish leaves files of the hosts' own where the volume of a workload goes. Some have the names of the workload's. The first host starts the
// workload, so that its files are the workload's until that has left.
func (g *ground) furnish(t *testing.T, dir, first string, seen *witness.Trace) *rooms {
	t.Helper()
	r := &rooms{ground: g, dir: dir, seen: seen, places: map[string]*witness.Place{}}
	r.empty(t)
	for _, w := range g.Workers {
		hosttest.Run(t, w.Host, "sh", "-ec", strings.NewReplacer("DIR", dir, "HOST", w.Name).Replace(`
			mkdir -p DIR/deep/er
			echo HOST > DIR/00; echo HOST > DIR/orders; echo HOST > DIR/deep/er/file
			ln -s orders DIR/link; chown daemon DIR DIR/orders; chmod 2750 DIR; chmod 400 DIR/deep/er/file
			sync -f DIR`))
		p := &witness.Place{Host: w.Name}
		if w.Name != first {
			if err := p.Furnish(w.Path(dir)); err != nil {
				t.Fatal(err)
			}
		}
		r.places[w.Name] = p
	}
	return r
}

// empty removes all that is there.
func (r *rooms) empty(t *testing.T) {
	t.Helper()
	for _, w := range r.ground.Workers {
		hosttest.Run(t, w.Host, "sh", "-c", strings.ReplaceAll("rm -rf DIR.drover-* DIR/.drover-* DIR/*", "DIR", r.dir))
	}
}

// settled fails the test unless the workload's files are on its host, and every other host has its own in their place and nothing else. A workload
// that runs writes meanwhile, and a host that has rebooted tidies up.
func (r *rooms) settled(t *testing.T, home string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), aliveWithin)
	defer cancel()
	for {
		what, err := r.look(t, home)
		if err == nil {
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("files in %s, with the workload on %s: %v\n%s", r.dir, home, err, what)
		}
	}
}

func (r *rooms) look(t *testing.T, home string) (what string, err error) {
	t.Helper()
	var disks []safety.Disk
	for _, w := range r.ground.Workers {
		p, dir := r.places[w.Name], w.Path(r.dir)
		if w.Name != home && !p.Furnished() { // the files are as they were at the move, but not in their path
			if err := (witness.Ledger(witness.Outdated(dir))).Holds(r.seen.Heard(w.Name)); err != nil {
				return "", err
			}
			hosttest.Run(t, w.Host, "sync", "-f", r.dir+strings.TrimPrefix(witness.Outdated(dir), dir)) // what the workload had not synced may yet be lost
			if err := p.FurnishLeft(dir); err != nil {
				return "", err
			}
		}
		d, said, err := p.Look(dir, r.seen.Heard(w.Name))
		if err != nil {
			return "", err
		}
		if d.Owns = w.Name == home; d.Owns {
			if err := safety.FilesKept([]safety.Disk{d}); err != nil {
				return said, err
			}
		}
		disks = append(disks, d)
		if d.Lost || d.Aside && !d.Owns {
			what += w.Name + ": " + said + "\n"
		}
	}
	if err := safety.HostFilesKept(disks); err != nil {
		return what, err
	}
	return what, safety.PlaceGivenBack(disks)
}

// cutPower ends a host as a power cut does: of its volumes there is what the disk had got to. The repair boots the host again.
func (a *arena) cutPower(t *testing.T, m *cluster.Member) (repair func(), err error) {
	if err := m.Pause(t.Context()); err != nil { // what is heard of it was synced before the cut
		return nil, err
	}
	at := a.disks[m.Name].Now()
	left := a.disks[m.Name].Cut(at, rand.New(rand.NewPCG(draw(t).Uint64(), uint64(at))))
	return func() {
		a.disks[m.Name] = left
		err := m.Boot(t.Context())
		if err == nil {
			err = left.Mount(t.Context(), m.Host, volumesDir)
		}
		if err == nil {
			err = m.Restart(context.WithoutCancel(t.Context()))
		}
		if err != nil {
			t.Error(err)
		}
	}, m.Kill(t.Context())
}
