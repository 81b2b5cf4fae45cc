package plans

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/discovery"
	"drover/coordinator/fleet"
	"drover/coordinator/moves"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/recovery"
	"drover/coordinator/status"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

// Plans is a leader's plans.
type Plans struct {
	node   *node.Node
	fleet  *fleet.Fleet
	status *status.Status
	moves  *moves.Moves
	drills *recovery.Drills
	others *discovery.Discovery

	// waits maps a plan's name to a map[int]reason.Reason: why each item waits, as of the plan's last decision.
	waits sync.Map
	// surveys maps a drain's name to its survey of the unmanaged services on its hosts. Only scheduled drains and those
	// from Apply have one, because no caller gets a report when they begin.
	surveys sync.Map
}

// New returns the Plans for a new leadership term.
func New(n *node.Node, f *fleet.Fleet, v *status.Status, mv *moves.Moves, ds *recovery.Drills, d *discovery.Discovery) *Plans {
	return &Plans{node: n, fleet: f, status: v, moves: mv, drills: ds, others: d}
}

// Run does what the plans call for, and removes old ones, until ctx is done.
func (ps *Plans) Run(ctx context.Context) { node.RunAll(ctx, ps.runPlans, ps.removeOldPlans) }

// Plans returns all plans, sorted by name.
func (ps *Plans) Plans(context.Context) ([]api.Plan, error) {
	plans := node.Sorted(ps.node.View().Plans)
	for i, p := range plans {
		ps.node.Read(func(s *record.State) { p.Warnings = s.PlanWarnings(p) })
		plans[i] = ps.PlanNow(p)
	}
	return plans, nil
}

// Plan returns the named plan.
func (ps *Plans) Plan(_ context.Context, name string) (p api.Plan, err error) {
	ps.node.Read(func(s *record.State) {
		p, err = node.Find(s.Plans, "plan", name, "drover list plans")
		p.Warnings = s.PlanWarnings(p)
	})
	return ps.PlanNow(p), err
}

// PlanNow adds live information to a recorded plan: why its items wait, and why a drained host is not known to be
// empty.
func (ps *Plans) PlanNow(p api.Plan) api.Plan {
	waits, _ := ps.waits.Load(p.Spec.Name)
	now, _ := waits.(map[int]reason.Reason)
	p = Explain(p, now)
	for _, host := range p.Spec.Drained() {
		if p.State == api.PlanRunning || p.State == api.PlanFailed {
			if why := ps.status.DrainedUnheard(host); why.Code != "" && (p.Ended.IsZero() || why.Since.Before(p.Ended)) {
				p.Reasons = append(p.Reasons, why)
			}
		}
		if h, err := ps.node.Host(host); err == nil && p.State == api.PlanRunning {
			if why := reason.Find(ps.status.HostReasons(h, time.Now()), reason.WaitsForPoints); why.Code != "" {
				p.Reasons = append(p.Reasons, why)
			}
		}
	}
	for _, u := range ps.surveyOf(p).left {
		if why := u.Reason(); why.Code != "" {
			p.Reasons = append(p.Reasons, why)
		}
	}
	return p
}

// WatchPlan calls f with every change of a plan until it has ended.
func (ps *Plans) WatchPlan(ctx context.Context, name string, f func(api.Plan) error) error {
	return status.Watch(ctx, ps.status, func() (<-chan struct{}, <-chan struct{}) { return ps.node.Changed(), nil },
		func() (api.Plan, bool, error) {
			p, err := ps.Plan(ctx, name)
			return p, record.PlanEnded(p.State) && !Active(p), err
		}, f)
}

// Apply puts a plan into the record; the plan loop begins it. One that drains is checked as by Drain.
func (ps *Plans) Apply(ctx context.Context, spec api.PlanSpec) (api.Plan, error) {
	if spec.Drill != nil { // a drill requires a different role
		return api.Plan{}, errs.New(errs.Invalid, "plan %s drills, and moves nothing", spec.Name).
			WithNext("drover drill SERVICE --name NAME --cron SCHEDULE makes such a plan")
	}
	if spec.DryRun {
		return ps.tryOut(ctx, spec)
	}
	if spec.Drain == "" {
		return ps.put(ctx, spec)
	}
	if err := cmp.Or(Validate(spec), ps.node.CheckHosts(spec.Drained())); err != nil {
		return api.Plan{}, err
	}
	left := ps.others.Left(ctx, spec.Drained())
	if err := api.RefuseUnmanaged(refusing(left)); err != nil {
		return api.Plan{}, err
	}
	p, err := ps.put(ctx, spec)
	if err != nil {
		return p, err
	}
	if !isScheduledDrain(spec) { // a scheduled drain makes its survey when it begins
		ps.surveys.Store(spec.Name, survey{created: p.Created, done: true, left: left})
	}
	return ps.Plan(ctx, spec.Name)
}

// tryOut returns a plan with what its items would do if it began now.
func (ps *Plans) tryOut(ctx context.Context, spec api.PlanSpec) (api.Plan, error) {
	p, err := NewPlan(spec, time.Now().UTC())
	if err != nil {
		return api.Plan{}, err
	}
	if err := ps.knows(p); err != nil {
		return api.Plan{}, err
	}
	s := ps.stateOf(p)
	for _, h := range s.Hosts {
		for _, item := range p.Items {
			if h.Cordoned && item.To == h.Name {
				why := fmt.Sprintf("it is cordoned, and the plan would wait for drover uncordon %s", h.Name)
				s.Refused[Move{Workload: item.Workload, Host: h.Name}] = why
			}
		}
	}
	report, err := ps.beginOrRehearse(ctx, p.Spec, s, true)
	p.Spec.DryRun, p.Items, p.Warnings = false, report.Items, report.Warnings
	return p, err
}

// Midway is midway for a recorded plan.
func (ps *Plans) Midway(p api.Plan) bool { return midway(p, ps.stateOf(p)) }

// stateOf returns what a decision about a plan needs, without the doctor's findings.
func (ps *Plans) stateOf(p api.Plan) State {
	var scope Scope
	scope.Add(p)
	s := ps.StateOf(scope)
	s.Refused = map[Move]string{}
	return s
}

func (ps *Plans) put(ctx context.Context, spec api.PlanSpec) (api.Plan, error) {
	p, err := NewPlan(spec, time.Now().UTC())
	if err != nil {
		return api.Plan{}, err
	}
	if err := cmp.Or(ps.knows(p), ps.mayMoveCold(ctx, spec)); err != nil {
		return api.Plan{}, err
	}
	if err := ps.node.Record(ctx, record.PlanPut{Plan: p}); err != nil {
		return api.Plan{}, err
	}
	return ps.Plan(ctx, p.Spec.Name)
}

// knows returns an error if a plan names a workload or a host that does not exist.
func (ps *Plans) knows(p api.Plan) (err error) {
	ps.node.Read(func(s *record.State) {
		for _, host := range slices.Concat(p.Spec.DrainAlso, p.Spec.DrainTo) {
			if _, ok := s.Hosts[host]; !ok {
				err = errs.New(errs.NotFound, "plan %s: no host is called %q", p.Spec.Name, host).
					WithCode(errs.NoSuchHost).WithNext("drover list hosts")
				return
			}
		}
		for i, item := range p.Spec.Migrations {
			if _, ok := s.Workloads[item.Workload]; !ok {
				err = errs.New(errs.NotFound, "plan %s, move %d: no service is called %q", p.Spec.Name, i+1, item.Workload).WithNext("drover list")
				return
			}
			if _, ok := s.Hosts[item.To]; !ok && item.To != anywhere {
				err = errs.New(errs.NotFound, "plan %s, move %d: no host is called %q", p.Spec.Name, i+1, item.To).
					WithCode(errs.NoSuchHost).WithNext("drover list hosts")
				return
			}
		}
	})
	return err
}

// SteerPlan pauses, resumes or cancels a plan.
func (ps *Plans) SteerPlan(ctx context.Context, name string, to api.PlanState) (api.Plan, error) {
	p, err := ps.Plan(ctx, name)
	if err != nil {
		return p, err
	}
	set, err := steer(p, to, time.Now().UTC())
	if err != nil {
		return p, err
	}
	if set.From != set.To {
		if err := ps.mayMoveCold(ctx, p.Spec); err != nil && set.From == api.PlanPaused && to == api.PlanRunning {
			return p, err
		}
		change := record.PlanState{Name: name, From: set.From, To: set.To, NextRun: set.NextRun, Items: set.Items}
		if err := ps.node.Record(ctx, change); err != nil {
			return p, err
		}
	}
	return ps.Plan(ctx, name)
}
