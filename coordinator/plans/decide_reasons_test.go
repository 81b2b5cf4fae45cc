package plans

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// decided returns a plan as people see it once what Next says is in the record.
func decided(p api.Plan, s State) api.Plan {
	actions := Next(p, s)
	p.Items = slices.Clone(p.Items)
	for _, a := range actions {
		if m, ok := a.(Mark); ok {
			p.Items[m.Index] = m.Item
		}
	}
	return Explain(p, waits(actions))
}

func TestEveryItemThatWaitsOrWasNotMovedHasItsCode(t *testing.T) {
	limits := func(all, source, target int, p api.Plan) api.Plan {
		return with(p, func(p *api.Plan) { p.Spec.Parallel, p.Spec.PerSource, p.Spec.PerTarget = all, source, target })
	}
	as := func(s api.PlanState, p api.Plan) api.Plan { return with(p, func(p *api.Plan) { p.State = s }) }
	is := func(s workload.State) *world {
		return newWorld().on("alpha", "a").workload("a", func(w *api.Workload) { w.Status.State = s })
	}
	busy := func() *world {
		return newWorld().on("alpha", "a", "b").move("p", "b", "alpha", "gamma", migration.Copying)
	}
	one, moving := running("a gamma"), "b gamma moving from alpha m-0"
	starting := newWorld().on("alpha", "a")
	starting.Starting = map[Move]string{{"a", "gamma"}: "p"}
	back := as(api.PlanMovingBack, running("a gamma moved from alpha x-1"))
	undone := newWorld().on("alpha", "a").move("p", "a", "alpha", "gamma", migration.RolledBack)
	undone.Migrations[0].Reasons = []reason.Reason{{Code: reason.HostFailed}}
	for _, c := range []struct {
		plan  api.Plan
		state *world
		want  string // of the first item
	}{
		{one, newWorld().on("alpha", "a"), ""},
		{limits(1, 9, 9, running("a gamma", moving)), busy(), reason.WaitsForTurn},
		{limits(9, 1, 9, running("a gamma", moving)), busy(), reason.WaitsForTurn},
		{limits(9, 9, 1, running("a gamma", moving)), busy(), reason.WaitsForTurn},
		{limits(9, 9, 1, running("a anywhere", moving)), busy().host("beta", silent).host("delta", silent), reason.WaitsForTurn},
		{one, starting, reason.WaitsForDoctor},
		{one, newWorld().on("alpha", "a").workload("a", func(w *api.Workload) { w.Migration = "x-1" }), reason.WaitsForMigration},
		{one, newWorld().on("alpha", "a").host("gamma", silent), reason.HostSilent},
		{one, newWorld().on("alpha", "a").refuse("a", "gamma", "no avx2"), reason.DoctorRefuses},
		{running("a omega"), newWorld().on("alpha", "a"), reason.NoSuchHost},
		{running("a anywhere"), newWorld().on("alpha", "a").refuse("a", "beta", "x").refuse("a", "gamma", "y").refuse("a", "delta", "z"), reason.NoHostFits},
		{one, newWorld(), reason.NoSuchWorkload},
		{one, is(workload.Exited), reason.WorkloadExited},
		{one, is(workload.Lost), reason.WorkloadLost},
		{one, is(workload.Silent), reason.HostSilent},
		{one, is(workload.Fenced), reason.WorkloadFenced},
		{with(one, func(p *api.Plan) { p.Spec.Deadline, p.Started = time.Minute, noon.Add(-time.Hour) }), newWorld().on("alpha", "a"), reason.DeadlinePassed},
		{with(running("a gamma", "b gamma failed"), func(p *api.Plan) { p.Spec.OnFailure = "stop" }), newWorld().on("alpha", "a", "b"), reason.PlanStopped},
		{as(api.PlanCancelled, one), newWorld().on("alpha", "a"), reason.PlanCancelled},
		{running("a gamma moving from alpha m-0"), undone, reason.HostFailed},
		{running("a gamma moving from alpha m-0"), newWorld().on("alpha", "a").move("p", "a", "alpha", "gamma", migration.RolledBack), reason.Uncoded},
		{draining("a gamma failed from alpha m-0"), undone, reason.WaitsToRetry},
		{back, newWorld().on("delta", "a"), reason.WorkloadElsewhere},
		{back, newWorld().on("gamma", "a").host("alpha", silent), reason.HostSilent},
		{limits(9, 1, 9, back), newWorld().on("gamma", "a", "b").move("", "b", "gamma", "beta", migration.Copying), reason.WaitsForTurn},
	} {
		item, got := decided(c.plan, c.state.State).Items[0], ""
		if len(item.Reasons) > 0 {
			got = item.Reasons[0].Code
			if item.Reasons[0].Text == "" || item.Reason != "" && !strings.HasPrefix(item.Reasons[0].Text, item.Reason) {
				t.Errorf("%s: %+v differs from %q", c.want, item.Reasons, item.Reason)
			}
		}
		if got != c.want {
			t.Errorf("%s %s to %s is %s, %q: got %q, want %q", c.plan.State, item.Workload, item.To, item.State, item.Reason, got, c.want)
		}
	}
}

func TestAnItemSaysSinceWhenItWaits(t *testing.T) {
	w := newWorld().on("alpha", "a").host("gamma", silent)
	p := running("a gamma")
	first := Next(p, w.State)[0].(Mark).Item
	if first.Reasons[0].Text != "" || !first.Reasons[0].Since.Equal(noon) {
		t.Fatalf("the record keeps %+v", first.Reasons)
	}
	p.Items[0], p.Spec.Deadline = first, time.Hour
	w.Now = noon.Add(time.Minute)
	why := decided(p, w.State).Items[0].Reasons[0]
	if !why.Since.Equal(noon) || !why.Until.Equal(noon.Add(time.Hour)) || why.Text != "gamma: it is silent" {
		t.Errorf("a minute later it says %+v", why)
	}
	w.host("gamma", func(h *api.Host) { h.State, h.Facts.MemoryFree = "up", 0 })
	if why := decided(p, w.State).Items[0].Reasons[0]; why.Code != reason.MemoryShort || !why.Since.Equal(w.Now) {
		t.Errorf("when it has another reason it says %+v", why)
	}
}

func TestAMoveThatCouldNotBeginIsTriedAgainLater(t *testing.T) {
	delayed := func(w *world, host string, until time.Duration) *world {
		w.Delayed = map[Move]Delay{{"a", host}: {reason.New(reason.WaitsToRetry, "busy"), noon.Add(until)}}
		return w
	}
	on := func(host string) *world { return newWorld().on(host, "a") }
	back := with(running("a gamma moved from alpha x-1"), func(p *api.Plan) { p.State = api.PlanMovingBack })
	for _, p := range []struct {
		plan api.Plan
		from string
		to   string
	}{{running("a gamma"), "alpha", "gamma"}, {draining("a gamma skipped"), "alpha", "beta"}, {draining("a beta moved from alpha m-9"), "alpha", "beta"}, {back, "gamma", "alpha"}} {
		check(t, []rule{
			{"not yet", p.plan, delayed(on(p.from), p.to, time.Second), ""},
			{"now", p.plan, delayed(on(p.from), p.to, 0), fmt.Sprintf("start a (%s) to %s", p.plan.Items[0].State, p.to)},
		})
		for _, until := range []time.Duration{0, time.Second} {
			if why := waits(Next(p.plan, delayed(on(p.from), p.to, until).State))[0]; why.Code != reason.WaitsToRetry {
				t.Errorf("%s to %s says %+v", p.plan.State, p.to, why)
			}
		}
	}
}

func TestAPlanSaysWhyItBeginsNothing(t *testing.T) {
	p := running("a gamma failed")
	p.Items[0].Reason = "no room" // as an older release recorded it
	p.State, p.NextRun = api.PlanScheduled, noon
	if e := Explain(p, nil); e.Reasons[0].Code != reason.WaitsToStart || !e.Reasons[0].Until.Equal(noon) || e.Items[0].Reasons[0].Code != reason.Uncoded {
		t.Errorf("a scheduled plan: %+v", e)
	}
	p.State, p.Paused = api.PlanPaused, noon
	if e := Explain(p, nil); e.Reasons[0].Code != reason.PlanPaused || !e.Reasons[0].Since.Equal(noon) || e.Reasons[0].Command != "drover plan resume p" {
		t.Errorf("a paused plan: %+v", e)
	}
	if len(p.Items[0].Reasons) > 0 {
		t.Error("the record's own plan was changed")
	}
}
