package recovery

import (
	"errors"
	"os"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/migration"
	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// TestASurvivorThatMissedVerdictsRebuildsTheCluster stops one coordinator, lets the others decide, and cuts them off.
func TestASurvivorThatMissedVerdictsRebuildsTheCluster(t *testing.T) {
	c, err := cluster.New(t.Context(), hosttest.Bed(t), cluster.Options{
		Drover:       hosttest.Build(t, "./cmd/drover"),
		Coordinators: []string{"ceres", "eris", "pluto"}, Workers: []string{"alpha", "beta", "gamma"},
	})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(err)
	f, survivor, old, off := &field{Cluster: c}, c.Coordinators[0], c.Coordinators[1:], "eris,pluto,gamma"
	runs := func(name, host string) {
		t.Helper()
		hosttest.Eventually(t, name+" runs on "+host, func() bool {
			w, err := c.Workload(t.Context(), name)
			return err == nil && w.Owner == host && w.Status.State == workload.Running && w.Migration == ""
		})
	}
	f.drover(t, "run", name, "--host", "alpha", "--", "sleep", "1d")
	f.drover(t, "run", "far", "--host", "gamma", "--", "sleep", "1d")
	f.drover(t, "protect", "far", "--to", "beta")
	f.drover(t, "run", "leased", "--host", "alpha", "--", "sleep", "1d")
	f.drover(t, "protect", "leased", "--to", "beta", "--auto", "--lease", "8s")
	check(survivor.Daemon.Kill(t.Context()))
	runs(name, "alpha")
	_, err = c.Migrate(t.Context(), nil, name, "beta")
	check(err)
	f.drover(t, "run", "late", "--host", "alpha", "--", "sleep", "1d")
	var m api.Migration
	check(f.JSON(t.Context(), &m, "migrate", "late", "--to", "gamma", "--probation", "10m", "--detach"))
	hosttest.Eventually(t, "it is in probation", func() bool {
		return f.JSON(t.Context(), &m, "show", string(m.ID)) == nil && m.Phase == migration.Released
	})
	f.strike(t, f.worker(t, "gamma"), false)
	check(errors.Join(old[0].Link().Cut(), old[1].Link().Cut()))

	said, err := c.Drover(t.Context(), "cluster", "rebuild", "--off", off, "--reason", "a test has struck them")
	if t.Log(said); err != nil || !strings.Contains(said, name+" is on beta") {
		t.Fatal(err)
	}
	check(survivor.Restart(t.Context()))
	runs(name, "beta")
	runs("late", "alpha")
	hosttest.Eventually(t, "beta has told of its points", func() bool {
		w, err := c.Workload(t.Context(), "far")
		return err == nil && w.Newest != nil
	})
	f.drover(t, "recover", "far")
	runs("far", "beta")
	for _, m := range old {
		check(m.Link().Heal())
		hosttest.Eventually(t, m.Name+" knows that it was replaced", func() bool {
			_, err := os.Stat(m.Path("/var/lib/drover-coordinator/replaced"))
			return err == nil
		})
	}
	_, err = c.Migrate(t.Context(), nil, name, "alpha")
	check(err)
	_, err = c.Migrate(t.Context(), nil, "leased", "beta") // which a paused tree could not
	check(err)
	f.repair(t, f.worker(t, "gamma"), false)
	f.onlyOn(t, f.workload(t).Owner)
}
