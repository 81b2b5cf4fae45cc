package plans

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
)

func TestAPlanThatDrillsWaitsForItsNextTick(t *testing.T) {
	noon := time.Date(2026, 1, 4, 12, 0, 0, 0, time.UTC) // a Sunday
	p, err := NewPlan(api.PlanSpec{Name: "weekly", Cron: "0 3 * * 0", Drill: &api.DrillRequest{Host: "alpha"}}, noon)
	if err != nil {
		t.Fatal(err)
	}
	sunday := time.Date(2026, 1, 11, 3, 0, 0, 0, time.UTC)
	if a := Next(p, State{Now: sunday.Add(-time.Second)}); len(a) > 0 || p.NextRun != sunday {
		t.Errorf("before %s it does %+v", p.NextRun, a)
	}
	if a := Next(p, State{Now: sunday}); len(a) != 1 || a[0].(SetState).To != api.PlanRunning {
		t.Errorf("then it does %+v", a)
	}
	for was, want := range map[api.PlanState]api.PlanState{
		api.PlanRunning: api.PlanScheduled, api.PlanPaused: api.PlanPaused,
	} {
		p.State = was
		if set, err := drilled(p, nil, sunday); err != nil || set.To != want || set.NextRun != sunday.AddDate(0, 0, 7) {
			t.Errorf("%s, and drilled, it does %+v: %v", was, set, err)
		}
	}
	p.State = api.PlanPaused
	if a := Next(p, State{Now: sunday}); len(a) > 0 {
		t.Errorf("paused it does %+v", a)
	}
}

func TestWhatAPlanThatDrillsCannotAskFor(t *testing.T) {
	drill := func(r api.DrillRequest) *api.DrillRequest { return &r }
	for want, s := range map[string]api.PlanSpec{
		"no cron expression": {Drill: drill(api.DrillRequest{Host: "a"})},
		"not five fields":    {Drill: drill(api.DrillRequest{Host: "a"}), Cron: "weekly"},
		"cannot move":        {Drill: drill(api.DrillRequest{Host: "a"}), Cron: "0 3 * * 0", Drain: "a"},
		"exactly one of":     {Drill: drill(api.DrillRequest{}), Cron: "0 3 * * 0"},
		"newest points":      {Drill: drill(api.DrillRequest{Host: "a", Point: time.Unix(1, 0)}), Cron: "0 3 * * 0"},
	} {
		s.Name = "p"
		if err := Validate(s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}
