package coordinator

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func (h *fakeWorker) Stale(context.Context) (map[string][]string, error) {
	return call(h, "Stale", func() (map[string][]string, error) {
		all := map[string][]string{}
		for name := range h.trees {
			if slices.Contains(h.world.stale, name) {
				all[name] = []string{"libc.so.6"}
			}
		}
		return all, nil
	})
}

func (h *fakeWorker) served() workerapi.Calls {
	if h.world.serve == nil {
		return h
	}
	return h.world.serve(h)
}

// restarter is a host that can restart workloads, but for "pid". "broken" does not come back.
type restarter struct {
	*fakeWorker
}

func (r restarter) Restart(_ context.Context, name string, _ time.Duration) (workload.Status, error) {
	return call(r.fakeWorker, "Restart "+name, func() (workload.Status, error) {
		switch name {
		case "pid":
			return workload.Status{}, errs.New(errs.Refused, "nothing knows how to start it")
		case "broken":
			r.trees[name].state = workload.Exited
			r.world.halt(name, r.name)
		}
		r.world.stale = slices.DeleteFunc(r.world.stale, func(n string) bool { return n == name })
		return r.status(name), nil
	})
}

// withStale has workloads on alpha that all map replaced files, and begins a maintenance that brings them back there.
func (c *cluster) withStale(restart bool, names ...string) {
	c.world.stale, c.world.serve = slices.Clone(names), func(h *fakeWorker) workerapi.Calls { return restarter{fakeWorker: h} }
	c.withHosts("alpha", "beta", "gamma")
	for _, name := range append(names, "fresh") {
		c.run(name, "alpha")
	}
	spec := reboots("alpha")
	spec.Return, spec.RestartStale = true, restart
	must(c.any().Maintain(c.t.Context(), spec, false))(c.t)
}

// hasRestarted compares the steps of a maintenance's stale workloads, and the orders that alpha has got.
func (c *cluster) hasRestarted(m api.Maintenance, want ...string) {
	c.t.Helper()
	var got []string
	for _, w := range m.Stale.Workloads {
		got = append(got, w.Name+" "+string(w.Step))
	}
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	for _, made := range c.world.hosts["alpha"].calls {
		if strings.HasPrefix(made, "Restart ") {
			got = append(got, made)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		c.t.Error(diff)
	}
}

func TestAMaintenanceRestartsNothingUnasked(t *testing.T) {
	inBubble(t, 1, func(_ *testing.T, c *cluster) {
		c.withStale(false, "a")
		c.hasRestarted(c.maintained(isDone), "a stale")
	})
}

func TestStaleWorkloadsAreRestartedOnceOverAChangeOfLeader(t *testing.T) {
	inBubble(t, 3, func(_ *testing.T, c *cluster) {
		c.withStale(true, "a", "b", "pid")
		c.waitFor("a is restarted", func() bool {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			return !slices.Contains(c.world.stale, "a")
		})
		c.kill(c.leader())
		c.hasRestarted(c.maintained(isDone), "a restarted", "b restarted", "pid stale", "Restart a", "Restart b", "Restart pid")
	})
}

func TestAWorkloadThatDoesNotComeBackStopsTheRestarts(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withStale(true, "broken", "c")
		c.maintained(func(m api.Maintenance) bool { return m.Stale != nil })
		must(0, c.any().WatchMaintenance(t.Context(), "m", func(api.Maintenance) error { return nil }))(t)
		c.hasRestarted(c.maintained(func(m api.Maintenance) bool { return m.State == api.PlanFailed }), "broken failed", "c waiting", "Restart broken")
		must(c.any().SteerMaintenance(t.Context(), "m", api.SteerResume))(t)
		c.hasRestarted(c.maintained(isDone), "broken failed", "c restarted", "Restart broken", "Restart c")
	})
}

func TestARestartCountsAsAMoveOfItsGroup(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.withStale(true, "a", "b", "c")
		restarts := func(i int) func(api.Maintenance) bool {
			return func(m api.Maintenance) bool {
				return m.Stale != nil && m.Stale.Workloads[i].Step == api.StaleRestarting
			}
		}
		c.maintained(restarts(0))
		must(c.any().SetGroup(ctx, api.GroupChange{Name: "web", Moving: new(1), Add: []string{"b", "c", "fresh"}}))(t)
		move := c.migrate("fresh", "beta", workerapi.MoveOptions{Probation: 30 * time.Second})
		c.waitFor("the restarts wait for the group", func() bool {
			return reason.Find(must(c.any().Maintenances(ctx))(t)[0].Reasons, reason.WaitsForGroup).Code != ""
		})
		c.finish(move.ID)
		c.maintained(restarts(1))
		_, err := c.any().Migrate(ctx, api.MigrateRequest{Workload: "fresh", To: "gamma"})
		wantKind(t, "a move during a restart", err, errs.Conflict)
		c.maintained(isDone)
	})
}
