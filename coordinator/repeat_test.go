package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

var fallsBack = workerapi.MoveOptions{Mode: migration.Auto}

// withFailingRestore makes a cluster with redis on alpha, which beta cannot restore. It returns beta.
func (c *cluster) withFailingRestore() *fakeWorker {
	c.addHost("alpha")
	beta := c.addHost("beta")
	beta.noRestore = "redis"
	c.run("redis", "alpha")
	return beta
}

func TestAFailedLiveMoveIsRepeatedColdOnlyIfItMay(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withFailingRestore()
		if m := c.finish(c.migrate("redis", "beta", workerapi.MoveOptions{}).ID); m.Phase != migration.RolledBack || m.Repeat != (api.Repeat{}) {
			t.Fatalf("without a fallback it is %s, with %+v", m.Phase, m.Repeat)
		}
		live := c.finish(c.migrate("redis", "beta", fallsBack).ID)
		if live.Phase != migration.RolledBack || live.Repeat.Migration == "" {
			t.Fatalf("the live move is %s, with %+v", live.Phase, live.Repeat)
		}
		cold := c.finish(live.Repeat.Migration)
		if cold.Phase != migration.Done || !cold.Options.IsCold() || cold.Repeats != live.ID || cold.By != live.By {
			t.Errorf("its repeat is %+v", cold)
		}
	})
}

func TestAMoveThatFailsForAnotherCauseIsNotRepeated(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withFailingRestore().failAt = workerapi.StepStaged // its files do not arrive
		if m := c.finish(c.migrate("redis", "beta", fallsBack).ID); m.Phase != migration.RolledBack || m.Repeat != (api.Repeat{}) {
			t.Errorf("it is %s, with %+v", m.Phase, m.Repeat)
		}
	})
}

func TestTheNextLeaderRepeatsAMoveCold(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.withFailingRestore().judgeFor = 2 * time.Second
		id := c.migrate("redis", "beta", fallsBack).ID
		c.reaches(id, migration.RolledBack)
		if m := must(c.any().Migration(t.Context(), id))(t); !m.Repeat.Due {
			t.Fatalf("the repeat is not due: %+v", m.Repeat)
		}
		c.kill(c.leader())
		repeat := c.finish(id).Repeat
		if repeat.Migration == "" {
			t.Fatalf("it was not repeated: %+v", repeat)
		}
		if cold := c.finish(repeat.Migration); cold.Phase != migration.Done || !cold.Options.IsCold() {
			t.Errorf("its repeat is %s: %s", cold.Phase, cold.Reason)
		}
	})
}

func TestAnAbortAfterTheRollbackCallsTheRepeatOff(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withFailingRestore().judgeFor = 2 * time.Second
		id := c.migrate("redis", "beta", fallsBack).ID
		c.reaches(id, migration.RolledBack)
		must(c.any().AbortMigration(t.Context(), id, "not now"))(t)
		synctest.Sleep(time.Minute)
		if m := c.finish(id); m.Repeat != (api.Repeat{Refused: "not now"}) || c.world.runsOn("redis") != "alpha" {
			t.Errorf("it has %+v, and runs on %s", m.Repeat, c.world.runsOn("redis"))
		}
	})
}

func TestOnlyTheMemberThatHasFailedRestarts(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withFailingRestore()
		c.run("web", "alpha")
		req := api.MigrateRequest{Workload: "web", To: "beta", Options: fallsBack, Set: &api.SetRequest{With: []string{"redis"}}}
		web := c.finish(c.finish(must(c.any().Migrate(t.Context(), req))(t).ID).Repeat.Migration)
		redis := c.finish(web.With[0])
		if web.Phase != migration.Done || web.Options.IsCold() || redis.Phase != migration.Done || !redis.Options.IsCold() {
			t.Errorf("web is %s with %+v, and redis %s with %+v", web.Phase, web.Options, redis.Phase, redis.Options)
		}
	})
}

func TestADrainRepeatsAMoveColdAndNeverShowsItAsFailed(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withFailingRestore().judgeFor = 3 * time.Second
		name := must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha", Options: fallsBack}))(t).Plan
		var p api.Plan
		err := c.any().WatchPlan(t.Context(), name, func(now api.Plan) error {
			if p = now; len(p.Items) > 0 && p.Items[0].State == "failed" {
				t.Errorf("the item has failed: %s", p.Items[0].Reason)
			}
			return nil
		})
		if m := c.finish(p.Items[0].Migration); err != nil || p.State != api.PlanDone || !m.Options.IsCold() || m.Plan != p.Spec.Name {
			t.Errorf("the drain ended %s (%v), by %+v", p.State, err, m)
		}
	})
}

func TestARepeatThatTheDoctorRefusesSaysWhy(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		beta := c.withFailingRestore()
		id := c.migrate("redis", "beta", fallsBack).ID
		c.world.mu.Lock()
		beta.findings = []workerapi.Finding{{Check: "ports", Verdict: workerapi.NoGo, Detail: "port 6379 is taken"}}
		c.world.mu.Unlock()
		if m := c.finish(id); !strings.Contains(m.Repeat.Refused, "port 6379 is taken") {
			t.Errorf("it has %+v", m.Repeat)
		}
	})
}
