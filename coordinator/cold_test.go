package coordinator

import (
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

func TestADrainMovesColdOnlyWhatItMust(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha").objects = []workerapi.Finding{{Check: "descriptors", Verdict: workerapi.NoGo, Detail: "a ring"}}
		c.addHost("beta")
		c.run("redis", "alpha")
		auto := workerapi.MoveOptions{Mode: migration.Auto}
		p := c.ends(must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha", Options: auto}))(t).Plan)
		if m := c.finish(p.Items[0].Migration); p.State != api.PlanDone || m.Target != "beta" || !m.Options.IsCold() {
			t.Errorf("the drain ended %s, by a move to %s with %+v", p.State, m.Target, m.Options)
		}
		c.addHost("gamma")
		if m := c.migrate("redis", "gamma", auto); m.Options.Mode != "" {
			t.Errorf("what can move live is recorded as %q", m.Options.Mode)
		}
	})
}

func TestASetThatCannotMoveLiveMovesColdIfItMay(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha").objects = []workerapi.Finding{{Check: "descriptors", Verdict: workerapi.NoGo, Detail: "a ring"}}
		c.withHosts("beta")
		c.run("redis", "alpha")
		c.run("web", "alpha")
		req := api.MigrateRequest{Workload: "redis", To: "beta", Options: workerapi.MoveOptions{Mode: migration.Auto}}
		req.Set = &api.SetRequest{With: []string{"web"}}
		first := must(c.any().Migrate(t.Context(), req))(t)
		for _, id := range []migration.ID{first.ID, first.With[0]} {
			if m := c.finish(id); m.Phase != migration.Done || !m.Options.IsCold() || m.Options.Rank != 1 {
				t.Errorf("%s is %s with %+v: %s", m.Workload, m.Phase, m.Options, m.Reason)
			}
		}
	})
}
