package plans

import (
	"errors"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/schedule"
)

const (
	// anywhere as a target leaves the choice to placement.
	anywhere = "anywhere"

	maxItems    = 10_000
	maxParallel = 1000

	defaultParallel = 4
	defaultPerHost  = 2

	onFailureContinue = "continue"
	onFailureStop     = "stop"
	onFailureMoveBack = "move-back"
)

// NewPlan validates a spec, fills in the defaults and returns the scheduled plan for the record.
func NewPlan(spec api.PlanSpec, now time.Time) (api.Plan, error) {
	if err := Validate(spec); err != nil {
		return api.Plan{}, err
	}
	spec = withDefaults(spec)
	first, err := firstRun(spec, now)
	if err != nil {
		return api.Plan{}, err
	}
	return api.Plan{Spec: spec, State: api.PlanScheduled, NextRun: first, Items: waitingItems(spec)}, nil
}

func withDefaults(s api.PlanSpec) api.PlanSpec {
	orDefault := func(n *int, value int) {
		if *n == 0 {
			*n = value
		}
	}
	orDefault(&s.Parallel, defaultParallel)
	orDefault(&s.PerSource, defaultPerHost)
	orDefault(&s.PerTarget, defaultPerHost)
	if s.OnFailure == "" {
		s.OnFailure = onFailureContinue
	}
	s.Migrations = slices.Clone(s.Migrations)
	for i := range s.Migrations {
		if s.Migrations[i].To == "" {
			s.Migrations[i].To = anywhere
		}
	}
	return s
}

func waitingItems(spec api.PlanSpec) []api.PlanResult {
	items := make([]api.PlanResult, len(spec.Migrations))
	for i, m := range spec.Migrations {
		items[i] = api.PlanResult{PlanItem: m, State: waiting}
	}
	return items
}

// Validate returns the problems in a spec. It does not check that the workloads and hosts exist.
func Validate(s api.PlanSpec) error {
	var wrong []error
	bad := func(format string, args ...any) { wrong = append(wrong, errs.New(errs.Invalid, format, args...)) }
	if err := workload.ValidName("plan", s.Name); err != nil {
		return err
	}
	switch n := len(s.Migrations); {
	case s.Drill != nil:
		wrong = append(wrong, checkDrill(s)...)
	case s.Drain != "" && n > 0:
		bad("it drains %s, so it finds its moves itself", s.Drain)
	case s.Drain == "" && n == 0:
		bad("it has no migrations")
	case n > maxItems:
		bad("it has %d migrations, more than %d", n, maxItems)
	}
	if s.Drain == "" && len(s.DrainAlso) > 0 {
		bad("drain_also names further hosts, and drain names none")
	}
	if s.Drain == "" && len(s.DrainTo) > 0 {
		bad("drain_to names targets, and drain names no host")
	}
	for _, host := range s.Drained() {
		if slices.Contains(s.DrainTo, host) {
			bad("%s is drained, so it cannot be a target", host)
		}
	}
	seen := map[string]bool{}
	for i, m := range s.Migrations {
		if err := workload.ValidName("service", m.Workload); err != nil {
			bad("migrations[%d]: %w", i, err)
		} else if seen[m.Workload] {
			bad("migrations[%d]: %s is moved twice", i, m.Workload)
		}
		seen[m.Workload] = true
		if m.To != "" && m.To != anywhere && workload.ValidName("host", m.To) != nil {
			bad("migrations[%d]: to must be a host or %q, not %q", i, anywhere, m.To)
		}
		if err := m.Options.Check(); err != nil {
			bad("migrations[%d]: %w", i, err)
		}
	}
	for key, n := range map[string]int{"parallel": s.Parallel, "per_source": s.PerSource, "per_target": s.PerTarget} {
		if n < 0 || n > maxParallel {
			bad("%s is %d, not 1 to %d", key, n, maxParallel)
		}
	}
	switch s.OnFailure {
	case "", onFailureContinue:
	case onFailureStop, onFailureMoveBack:
		if s.Drain != "" {
			bad("on_failure: a drain goes on with what can be moved")
		}
	default:
		bad("on_failure is %q, not continue, stop or move-back", s.OnFailure)
	}
	if s.Deadline < 0 {
		bad("deadline is negative")
	}
	if s.Cron != "" {
		if _, err := nextTick(s.Cron, time.Unix(0, 0)); err != nil {
			wrong = append(wrong, err)
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	slices.SortFunc(wrong, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	if more := len(wrong) - errs.MaxListed; more > 0 {
		wrong = append(wrong[:errs.MaxListed], errs.New(errs.Invalid, "and %d more", more))
	}
	return errs.New(errs.Invalid, "plan %s: %w", s.Name, errors.Join(wrong...))
}

// firstRun is when a new plan starts: at its time, at the first tick after it, or now.
func firstRun(s api.PlanSpec, now time.Time) (time.Time, error) {
	at := now
	if s.StartAt.After(now) {
		at = s.StartAt
	}
	if s.Cron == "" {
		return at, nil
	}
	return nextTick(s.Cron, at)
}

// nextTick returns the first tick of a cron expression after a time.
func nextTick(text string, after time.Time) (time.Time, error) {
	schedule, err := schedule.ParseCron(text)
	if err != nil {
		return time.Time{}, err
	}
	return schedule.Next(after)
}

// pending reports whether a plan waits for the time of its next run, paused or not.
func pending(p api.Plan, now time.Time) bool {
	return asleep(p, now) || p.State == api.PlanPaused && !p.NextRun.IsZero() && (p.Spec.Cron != "" || !p.Spec.StartAt.IsZero())
}

// Active reports whether Next may still have something to do for the plan. A cancelled one is active until its last
// move ended.
func Active(p api.Plan) bool {
	if over(p) {
		return slices.ContainsFunc(p.Items, func(i api.PlanResult) bool { return i.State == moving || i.State == waiting })
	}
	return true
}

func over(p api.Plan) bool {
	return p.State == api.PlanDone || p.State == api.PlanFailed || p.State == api.PlanCancelled
}

// steer returns the state change to pause (PlanPaused), resume (PlanRunning) or cancel (PlanCancelled) a plan. If
// nothing needs to change, From equals To.
func steer(p api.Plan, to api.PlanState, now time.Time) (SetState, error) {
	switch {
	case to != api.PlanPaused && to != api.PlanRunning && to != api.PlanCancelled:
		return SetState{}, errs.New(errs.Invalid, "a plan cannot be told to be %s", to).WithNext("pause, resume or cancel it")
	case to == p.State:
		return SetState{From: to, To: to, NextRun: p.NextRun}, nil
	case over(p):
		return SetState{}, errs.New(errs.Conflict, "plan %s is %s", p.Spec.Name, p.State).WithNext("apply it again to run it again")
	case to == api.PlanCancelled:
		return SetState{From: p.State, To: to}, nil
	case to == api.PlanPaused:
		return SetState{From: p.State, To: to, NextRun: p.NextRun}, nil
	case p.State != api.PlanPaused:
		return SetState{}, errs.New(errs.Conflict, "plan %s is %s, not paused", p.Spec.Name, p.State)
	case p.NextRun.IsZero(): // it was running or moving back; Next sees which
		return SetState{From: p.State, To: api.PlanRunning}, nil
	}
	next := p.NextRun
	if p.Spec.Cron != "" && next.Before(now) { // a tick that was slept through is not made up for
		tick, err := nextTick(p.Spec.Cron, now)
		if err != nil {
			return SetState{}, err
		}
		next = tick
	}
	return SetState{From: p.State, To: api.PlanScheduled, NextRun: next}, nil
}
