package coordinator

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestAMoverMovesColdOnlyWhatAnOperatorHasAllowed(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha").objects = []workerapi.Finding{{Check: "descriptors", Verdict: workerapi.NoGo, Detail: "a ring"}}
		c.withHosts("beta", "gamma")
		c.run("redis", "alpha")
		mover, _, hangUp := c.hire("dan", pki.LevelMover)
		defer hangUp()
		operator, setRole, hangUp := c.hire("bob", pki.LevelOperator)
		defer hangUp()
		cold, auto := workerapi.MoveOptions{Mode: migration.Cold}, workerapi.MoveOptions{Mode: migration.Auto}
		plan := func(name string, o workerapi.MoveOptions) api.PlanSpec {
			return api.PlanSpec{Name: name, Migrations: []api.PlanItem{{Workload: "redis", To: "beta", Options: o}}}
		}
		for _, o := range []workerapi.MoveOptions{cold, auto} {
			_, err := mover.Migrate(t.Context(), api.MigrateRequest{Workload: "redis", To: "beta", Options: o})
			wantKind(t, "--mode "+string(o.Mode), err, errs.Forbidden)
		}
		_, err := mover.Apply(t.Context(), plan("cold", cold))
		wantKind(t, "a cold plan", err, errs.Forbidden)
		_, err = mover.Drain(t.Context(), api.DrainRequest{Host: "alpha", Options: cold})
		wantKind(t, "a cold drain", err, errs.Forbidden)

		later := plan("later", cold)
		later.StartAt = time.Now().Add(10 * time.Second)
		must(operator.Apply(t.Context(), later))(t)
		setRole(pki.LevelMover)
		must(mover.Apply(t.Context(), plan("auto", auto)))(t)
		for _, name := range []string{"auto", "later", must(mover.Drain(t.Context(), api.DrainRequest{Host: "alpha", Options: auto}))(t).Plan} {
			if p := c.ends(name); p.State != api.PlanFailed || c.world.runsOn("redis") != "alpha" {
				t.Errorf("plan %s has ended %s: %+v", name, p.State, p.Items)
			}
		}

		must(c.any().Cordon(t.Context(), "alpha", false))(t)
		allowed := workload.Spec{Name: "web", Kind: workload.Run, Command: []string{"web"}, Fallback: workload.MoveCold}
		must(c.any().Run(t.Context(), api.RunRequest{Spec: allowed, Host: "alpha"}))(t)
		m := must(mover.Migrate(t.Context(), api.MigrateRequest{Workload: "web", To: "beta", Options: cold}))(t)
		if m = c.finish(m.ID); m.Phase != migration.Done {
			t.Errorf("with --fallback cold: %s", m.Phase)
		}
	})
}
