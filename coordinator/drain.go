package coordinator

import (
	"cmp"
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/plan"
	"drover/coordinator/record"
	"drover/internal/errs"
)

// Drain records a plan that empties hosts. A dry run only reports what it would do.
func (c *Coordinator) Drain(ctx context.Context, req api.DrainRequest) (report api.DrainReport, err error) {
	hosts, spec := req.Hosts(), plan.Drain(req)
	l, err := c.leadingHosts(hosts)
	if err != nil {
		return report, err
	}
	if err := cmp.Or(req.Options.Check(), plan.Validate(spec)); err != nil {
		return report, err
	}
	c.node.Read(func(s *record.State) { spec.Name = plan.NameAmong(s.Plans, spec, time.Now()) })
	s := c.planState(l, scope{hosts: hosts, past: true})
	workloads := 0
	for _, host := range hosts {
		workloads += s.Owned[host]
	}
	if workloads > record.MaxPlanItems {
		return report, errs.New(errs.Invalid, "these hosts have %d workloads, and a plan moves %d at most", workloads, record.MaxPlanItems).
			WithNext("drain fewer hosts at a time")
	}
	report, err = c.beginOrRehearse(ctx, l, spec, s, req.DryRun)
	if err == nil && !req.DryRun && req.At.IsZero() && req.Cron == "" {
		err = c.takeOverCordons(ctx, hosts)
	}
	report.Host, report.Also = spec.Drain, spec.DrainAlso
	for _, host := range hosts {
		if why := c.drainedUnheard(l, host); why.Code != "" {
			report.Reasons = append(report.Reasons, why)
		}
	}
	return report, err
}

// takeOverCordons makes the cordons that a maintenance has set in advance the operator's, so that it does not lift them.
func (c *Coordinator) takeOverCordons(ctx context.Context, hosts []string) error {
	for _, host := range hosts {
		if h, _ := c.hostRecord(host); h.CordonFor == record.ForDrain {
			if _, err := c.Cordon(ctx, host, true); err != nil {
				return err
			}
		}
	}
	return nil
}

// leadingHosts is leading for a call that names hosts, all of which must exist.
func (c *Coordinator) leadingHosts(hosts []string) (*lead, error) {
	l, err := c.leading()
	if err == nil && len(hosts) == 0 {
		err = errs.New(errs.Invalid, "no host is named")
	}
	for i := 0; err == nil && i < len(hosts); i++ {
		_, err = c.hostRecord(hosts[i])
	}
	return l, err
}

func (c *Coordinator) beginOrRehearse(ctx context.Context, l *lead, spec api.PlanSpec, s plan.State, dry bool) (api.DrainReport, error) {
	if dry {
		return c.rehearse(ctx, l, spec, s)
	}
	report := plan.Rehearse(spec, s, nil)
	p, err := c.Apply(ctx, spec)
	report.Plan = p.Spec.Name
	return report, err
}

// Return uncordons hosts and records a plan that moves their drained workloads back. A dry run only reports what it
// would do.
func (c *Coordinator) Return(ctx context.Context, req api.ReturnRequest) (report api.DrainReport, err error) {
	l, err := c.leadingHosts(req.Hosts)
	if err != nil {
		return report, err
	}
	if err := cmp.Or(req.Options.Check(), c.mayReturn(l, req.Hosts)); err != nil {
		return report, err
	}
	s := c.planState(l, scope{workloads: c.drainedFrom(req.Hosts), past: true})
	spec, stay := plan.Return(req, s)
	if err := plan.Validate(spec); err != nil && len(spec.Migrations) > 0 {
		return report, err
	}
	for _, host := range req.Hosts {
		if h, _ := c.hostRecord(host); h.Cordoned && !req.DryRun {
			if _, err := c.Cordon(ctx, host, false); err != nil {
				return report, err
			}
		}
	}
	if len(spec.Migrations) > 0 {
		report, err = c.beginOrRehearse(ctx, l, spec, s, req.DryRun)
	}
	report.Host, report.Also = req.Hosts[0], req.Hosts[1:]
	report.Items = append(append([]api.PlanResult{}, report.Items...), stay...)
	return report, err
}

// mayReturn refuses to bring workloads to hosts that are silent, or from which a plan would move them away again.
func (c *Coordinator) mayReturn(l *lead, hosts []string) (err error) {
	if c.format() < 3 {
		return errs.New(errs.Unavailable, "this cluster does not note yet what drains take: some coordinators run an older release").
			WithNext("upgrade all coordinators; drover status shows which are older")
	}
	out := c.hostsOut()
	for _, host := range hosts {
		if by := out[host]; by != "" {
			return errs.New(errs.Conflict, "maintenance %s is at work on %s", by, host).WithNext("drover maintenance show %s", by)
		}
		if _, err := c.awake(l, host); err != nil {
			return err
		}
	}
	c.node.Read(func(s *record.State) {
		for _, p := range sorted(s.Plans) {
			for _, host := range p.Spec.Drained() {
				if plan.Active(p) && !plan.Pending(p, time.Now()) && slices.Contains(hosts, host) {
					err = errs.New(errs.Conflict, "plan %s is still draining %s", p.Spec.Name, host).
						WithNext("wait for it, or drover plan cancel %s", p.Spec.Name)
				}
			}
		}
	})
	return err
}

// drainedFrom returns the living workloads that drains took from hosts.
func (c *Coordinator) drainedFrom(hosts []string) (names []string) {
	c.node.Read(func(s *record.State) {
		for name, w := range s.Workloads {
			if !w.Ended() && slices.ContainsFunc(w.Drained, func(host string) bool { return slices.Contains(hosts, host) }) {
				names = append(names, name)
			}
		}
	})
	return names
}
