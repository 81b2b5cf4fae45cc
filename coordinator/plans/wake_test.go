package plans

import (
	"slices"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
)

func TestPlansAreWokenByWhatConcernsThem(t *testing.T) {
	s, k, now := record.New(), waker{plans: map[string]*watchedPlan{}}, time.Now()
	for name, state := range map[string]api.PlanState{
		"moves": api.PlanRunning, "waits": api.PlanRunning, "other": api.PlanRunning, "later": api.PlanScheduled, "over": api.PlanDone,
	} {
		s.Plans[name] = api.Plan{Spec: api.PlanSpec{Name: name}, State: state, NextRun: now.Add(time.Hour)}
	}
	wakes := func(phase migration.Phase, tick bool, want ...string) {
		t.Helper()
		s.Migrations["m"] = record.Migration{Plan: "moves", Workload: "w", Source: "alpha", Target: "beta", Phase: phase}
		due, _ := k.due(s, tick, now)
		if !slices.EqualFunc(due, want, func(p api.Plan, name string) bool { return p.Spec.Name == name }) {
			t.Errorf("%s wakes %+v, want %v", phase, due, want)
		}
	}
	wakes(migration.Admitted, false, "moves", "other", "waits")
	k.plans["waits"].await = Await{Concerns: map[Concern]bool{{Source: "alpha"}: true}}
	wakes(migration.Frozen, false)
	wakes(migration.Committed, false, "moves", "waits")
	wakes(migration.Released, false)
	wakes(migration.Done, false, "moves")
	wakes(migration.Done, true, "moves", "other", "waits")
}
