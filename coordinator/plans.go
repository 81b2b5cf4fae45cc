package coordinator

import (
	"cmp"
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/plan"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/reason"
)

// Plans returns all plans, sorted by name.
func (c *Coordinator) Plans(context.Context) ([]api.Plan, error) {
	l, err := c.leading()
	if err != nil {
		return nil, err
	}
	plans := sorted(c.node.View().Plans)
	for i, p := range plans {
		plans[i] = c.planNow(l, p)
	}
	return plans, nil
}

// Plan returns the named plan.
func (c *Coordinator) Plan(_ context.Context, name string) (p api.Plan, err error) {
	l, err := c.leading()
	if err != nil {
		return p, err
	}
	c.node.Read(func(s *record.State) {
		var ok bool
		if p, ok = s.Plans[name]; !ok {
			err = errs.New(errs.NotFound, "no plan is called %q", name).WithNext("drover plans")
		}
	})
	return c.planNow(l, p), err
}

// planNow joins a plan's record with why its items wait, and why nobody knows whether the host is empty that it drains.
func (c *Coordinator) planNow(l *lead, p api.Plan) api.Plan {
	waits, _ := l.planWaits.Load(p.Spec.Name)
	now, _ := waits.(map[int]reason.Reason)
	p = plan.Explain(p, now)
	for _, host := range p.Spec.Drained() {
		if p.State == api.PlanRunning || p.State == api.PlanFailed {
			if why := c.drainedUnheard(l, host); why.Code != "" && (p.Ended.IsZero() || why.Since.Before(p.Ended)) {
				p.Reasons = append(p.Reasons, why)
			}
		}
		if h, err := c.hostRecord(host); err == nil && p.State == api.PlanRunning {
			if why := reason.Find(l.hostReasons(h, time.Now()), reason.WaitsForPoints); why.Code != "" {
				p.Reasons = append(p.Reasons, why)
			}
		}
	}
	return p
}

// drainedUnheard says why nobody knows whether a host that is drained is empty; it has no code if the host is heard of.
func (c *Coordinator) drainedUnheard(l *lead, host string) reason.Reason {
	if _, err := c.hostRecord(host); err != nil || !l.presence.silent(host, time.Now()) {
		return reason.Reason{}
	}
	var why reason.Reason
	c.node.Read(func(s *record.State) { why = l.whyHostSilent(s, host) })
	why.Text += ": what runs there is not known"
	return why
}

// WatchPlan calls f with every change of a plan until it has ended.
func (c *Coordinator) WatchPlan(ctx context.Context, name string, f func(api.Plan) error) error {
	return watch(ctx, c, func(*lead) (<-chan struct{}, <-chan struct{}) { return c.node.Changed(), nil },
		func() (api.Plan, bool, error) {
			p, err := c.Plan(ctx, name)
			return p, record.PlanEnded(p.State) && !plan.Active(p), err
		}, f)
}

// Apply puts a plan into the record; the plan loop begins it.
func (c *Coordinator) Apply(ctx context.Context, spec api.PlanSpec) (api.Plan, error) {
	if spec.Drill != nil { // that takes another role
		return api.Plan{}, errs.New(errs.Invalid, "plan %s drills, and moves nothing", spec.Name).
			WithNext("drover drill WORKLOAD --name NAME --cron SCHEDULE makes such a plan")
	}
	return c.apply(ctx, spec)
}

func (c *Coordinator) apply(ctx context.Context, spec api.PlanSpec) (api.Plan, error) {
	if _, err := c.leading(); err != nil {
		return api.Plan{}, err
	}
	p, err := plan.New(spec, time.Now().UTC())
	if err != nil {
		return api.Plan{}, err
	}
	if err := cmp.Or(plan.CheckFormat(spec, c.format()), c.knows(p)); err != nil {
		return api.Plan{}, err
	}
	if _, err := c.node.Propose(ctx, by(ctx), record.PlanPut{Plan: p}); err != nil {
		return api.Plan{}, err
	}
	return c.Plan(ctx, p.Spec.Name)
}

// knows says whether the workloads and hosts that a plan names exist.
func (c *Coordinator) knows(p api.Plan) (err error) {
	c.node.Read(func(s *record.State) {
		for _, host := range p.Spec.DrainAlso {
			if _, ok := s.Hosts[host]; !ok {
				err = errs.New(errs.NotFound, "plan %s: no host is called %q", p.Spec.Name, host).WithNext("drover hosts")
				return
			}
		}
		for i, item := range p.Spec.Migrations {
			if _, ok := s.Workloads[item.Workload]; !ok {
				err = errs.New(errs.NotFound, "plan %s, move %d: no workload is called %q", p.Spec.Name, i+1, item.Workload).WithNext("drover workloads")
				return
			}
			if _, ok := s.Hosts[item.To]; !ok && item.To != plan.Anywhere {
				err = errs.New(errs.NotFound, "plan %s, move %d: no host is called %q", p.Spec.Name, i+1, item.To).WithNext("drover hosts")
				return
			}
		}
	})
	return err
}

// SteerPlan pauses, resumes or cancels a plan.
func (c *Coordinator) SteerPlan(ctx context.Context, name string, to api.PlanState) (api.Plan, error) {
	p, err := c.Plan(ctx, name)
	if err != nil {
		return p, err
	}
	set, err := plan.Steer(p, to, time.Now().UTC())
	if err != nil {
		return p, err
	}
	if set.From != set.To {
		change := record.PlanState{Name: name, From: set.From, To: set.To, NextRun: set.NextRun, Items: set.Items}
		if _, err := c.node.Propose(ctx, by(ctx), change); err != nil {
			return p, err
		}
	}
	return c.Plan(ctx, name)
}
