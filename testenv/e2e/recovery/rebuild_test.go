package recovery

import (
	"errors"
	"os"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// TestASurvivorThatMissedVerdictsRebuildsTheCluster stops one coordinator, lets the others decide, and cuts them off.
func TestASurvivorThatMissedVerdictsRebuildsTheCluster(t *testing.T) {
	c := fixture.New(t, cluster.Options{Coordinators: []string{"ceres", "eris", "pluto"}, Workers: three})
	f, survivor, old, off := &field{Cluster: c}, c.Coordinators[0], c.Coordinators[1:], "eris,pluto,gamma"
	runs := func(name, host string) {
		t.Helper()
		c.AwaitWorkload(t, name, name+" runs on "+host, func(w api.Workload) bool {
			return w.Owner == host && w.Status.State == workload.Running && w.Migration == ""
		})
	}
	f.Do(t, "run", name, "--host", "alpha", "--", "sleep", "1d")
	f.Do(t, "run", "far", "--host", "gamma", "--", "sleep", "1d")
	f.Do(t, "protect", "far", "--to", "beta")
	f.Do(t, "run", "leased", "--host", "alpha", "--", "sleep", "1d")
	f.Do(t, "protect", "leased", "--to", "beta", "--auto", "--lease", "8s")
	fixture.Check(t, survivor.Daemon.Kill(t.Context()))
	runs(name, "alpha")
	c.Move(t, name, "beta")
	f.Do(t, "run", "late", "--host", "alpha", "--", "sleep", "1d")
	m := fixture.Decode[api.Migration](t, c, "migrate", "late", "--to", "gamma", "--probation", "10m", "--detach")
	c.AwaitMigration(t, m.ID, "it is in probation", func(m api.Migration) bool { return m.Phase == migration.Released })
	f.strike(t, f.Member(t, "gamma"), false)
	fixture.Check(t, errors.Join(old[0].Link().Cut(), old[1].Link().Cut()))

	said := c.Do(t, "cluster", "rebuild", "--off", off, "--reason", "a test has struck them")
	if t.Log(said); !strings.Contains(said, name+" is on beta") {
		t.Fatal("the rebuild does not say where the workload is")
	}
	fixture.Check(t, survivor.Restart(t.Context()))
	runs(name, "beta")
	runs("late", "alpha")
	c.AwaitWorkload(t, "far", "beta has told of its points", func(w api.Workload) bool {
		return w.Newest != nil
	})
	f.Do(t, "recover", "far")
	runs("far", "beta")
	for _, m := range old {
		fixture.Check(t, m.Link().Heal())
		hosttest.Eventually(t, m.Name+" knows that it was replaced", func() bool {
			_, err := os.Stat(m.Path("/var/lib/drover-coordinator/replaced"))
			return err == nil
		})
	}
	c.Move(t, name, "alpha")
	c.Move(t, "leased", "beta") // which a paused tree could not
	f.repair(t, f.Member(t, "gamma"), false)
	f.onlyOn(t, f.Workload(t, name).Owner)
}

// TestARebuildDoesNotGoBackToAnOldCopy leaves ended copies on alpha whose epochs are no lower than the owner's: that of
// refused has risen with a failed restore, and that of left with its move.
func TestARebuildDoesNotGoBackToAnOldCopy(t *testing.T) {
	c := fixture.New(t, cluster.Options{Coordinators: []string{"ceres", "eris", "pluto"}, Workers: []string{"alpha", "beta"}})
	f, survivor, names := &field{Cluster: c}, c.Coordinators[0], []string{"refused", "left"}
	for _, name := range names {
		f.Do(t, "run", name, "--host", "alpha", "--", "sleep", "1d")
	}
	f.Do(t, "protect", "refused", "--to", "beta")
	fixture.Check(t, survivor.Daemon.Kill(t.Context()))
	c.AwaitState(t, "left", workload.Running) // the others have a leader
	f.Do(t, "migrate", "left", "--to", "beta", "--source-final-state", "stopped")
	f.Do(t, "stop", "left")
	f.Do(t, "stop", "refused")
	f.Do(t, "recover", "refused")
	f.Do(t, "stop", "refused")
	if a := c.Ask(t, "restore", "refused", "--host", "alpha", "--dir", "/var/empty"); !strings.Contains(a.Complaint, "restore refused on alpha") {
		t.Fatalf("alpha has not refused a restore without a checkpoint: %s", a)
	}
	f.strike(t, f.Member(t, "alpha"), false) // the stopped copy ends
	f.repair(t, f.Member(t, "alpha"), false)
	c.AwaitWorkload(t, "left", "alpha has told of that end", func(w api.Workload) bool {
		return len(w.Copies) == 1 && w.Copies[0].State != workload.Fenced
	})
	for _, m := range c.Coordinators[1:] {
		fixture.Check(t, m.Daemon.Kill(t.Context()))
	}

	t.Log(c.Do(t, "cluster", "rebuild", "--off", "eris,pluto", "--reason", "a test has struck them"))
	fixture.Check(t, survivor.Restart(t.Context()))
	for _, name := range names {
		c.AwaitWorkload(t, name, name+" has exited", func(w api.Workload) bool { return w.Status.State == workload.Exited })
		if f.Do(t, "start", name); f.Workload(t, name).Owner != "beta" {
			t.Errorf("%s has started on its old files", name)
			continue
		}
		c.Move(t, name, "alpha") // which refuses epochs below its own
	}
}
