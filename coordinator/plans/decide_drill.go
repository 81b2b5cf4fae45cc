package plans

import (
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// checkDrill says all that is wrong with the spec of a plan that drills.
func checkDrill(s api.PlanSpec) (wrong []error) {
	if err := s.Drill.Check(); err != nil {
		wrong = append(wrong, err)
	}
	if s.Drain != "" || len(s.Migrations) > 0 {
		wrong = append(wrong, errs.New(errs.Invalid, "it drills, and cannot move anything"))
	}
	if s.Cron == "" {
		wrong = append(wrong, errs.New(errs.Invalid, "it has no cron expression that says when to drill"))
	}
	if !s.Drill.Point.IsZero() {
		wrong = append(wrong, errs.New(errs.Invalid, "each of its drills takes the newest points, not older ones"))
	}
	return wrong
}

// nextDrill is Next for a plan that drills.
func nextDrill(p api.Plan, now time.Time) []Action {
	switch {
	case p.State == api.PlanScheduled && !p.NextRun.After(now):
		return []Action{SetState{From: p.State, To: api.PlanRunning}}
	case p.State == api.PlanRunning:
		return []Action{Drill{}}
	}
	return nil
}

// drilled returns the state change after a plan's drill: the plan waits for the next tick, or stays paused if it was
// paused meanwhile.
func drilled(p api.Plan, items []api.PlanResult, now time.Time) (SetState, error) {
	next, err := nextTick(p.Spec.Cron, now)
	set := SetState{From: p.State, To: api.PlanScheduled, NextRun: next, Items: items}
	if p.State == api.PlanPaused {
		set.To = api.PlanPaused
	}
	return set, err
}
