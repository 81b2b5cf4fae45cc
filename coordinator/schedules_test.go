package coordinator

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
)

func TestAScheduledDrainDoesNotBlockADrainToday(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.withHosts("alpha", "beta")
		c.run("web", "alpha")
		weekly := api.DrainRequest{Host: "alpha", Cron: "30 2 * * sun-mon Europe/Berlin"}
		tonight := api.DrainRequest{Host: "alpha", At: time.Now().Add(12 * time.Hour)}
		now := api.DrainRequest{Host: "alpha"}
		for _, step := range []struct {
			req  api.DrainRequest
			name string
		}{{weekly, "drain-alpha"}, {tonight, "drain-once-alpha"}, {now, "drain-now-alpha"}} {
			if got := must(c.any().Drain(ctx, step.req))(t).Plan; got != step.name {
				t.Errorf("the plan is called %s, want %s", got, step.name)
			}
			_, err := c.any().Drain(ctx, step.req)
			wantKind(t, "a second "+step.name, err, errs.Conflict)
		}
		c.succeeds(api.DrainReport{Plan: "drain-now-alpha"}, nil)
		c.succeeds(c.any().Return(ctx, api.ReturnRequest{Hosts: []string{"alpha"}}))
		if p := must(c.any().Plan(ctx, "drain-alpha"))(t); p.State != api.PlanScheduled || p.NextRun.Hour() != 1 {
			t.Errorf("the weekly drain is %s, for %s", p.State, p.NextRun)
		}

		must(c.any().SteerPlan(ctx, "drain-alpha", api.PlanCancelled))(t)
		_, err := c.any().Drain(ctx, tonight)
		wantKind(t, "a second drain for tonight, under the name that is free", err, errs.Conflict)
	})
}

func TestAPausedScheduleBlocksNeitherDrainNorReturn(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.withHosts("alpha", "beta")
		c.run("web", "alpha")
		name := must(c.any().Drain(ctx, api.DrainRequest{Host: "alpha", At: time.Now().Add(time.Second)}))(t).Plan
		due := must(c.any().SteerPlan(ctx, name, api.PlanPaused))(t).NextRun
		c.waitFor("its time passes", func() bool { return time.Now().After(due) })
		c.succeeds(c.any().Drain(ctx, api.DrainRequest{Host: "alpha"}))
		c.succeeds(c.any().Return(ctx, api.ReturnRequest{Hosts: []string{"alpha"}}))
	})
}
