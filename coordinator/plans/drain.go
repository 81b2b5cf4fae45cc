package plans

import (
	"cmp"
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// Drain records a plan that empties hosts. A dry run only reports what it would do.
func (ps *Plans) Drain(ctx context.Context, req api.DrainRequest) (report api.DrainReport, err error) {
	hosts, spec := req.Hosts(), Drain(req)
	if err := ps.node.CheckHosts(slices.Concat(hosts, req.To)); err != nil {
		return report, err
	}
	if err := cmp.Or(req.Options.Check(), Validate(spec)); err != nil {
		return report, err
	}
	ps.node.Read(func(s *record.State) { spec.Name = nameAmong(s.Plans, spec, time.Now()) })
	s := ps.StateOf(Scope{Hosts: hosts, Past: true})
	workloads := 0
	for _, host := range hosts {
		workloads += s.Owned[host]
	}
	if workloads > record.MaxPlanItems {
		return report, errs.New(errs.Invalid, "these hosts have %d services, and a plan moves %d at most", workloads, record.MaxPlanItems).
			WithNext("drain fewer hosts at a time")
	}
	left := ps.others.Left(ctx, hosts)
	if err := api.RefuseUnmanaged(refusing(left)); err != nil && !req.DryRun {
		return report, err
	}
	report, err = ps.beginOrRehearse(ctx, spec, s, req.DryRun)
	if err == nil && !req.DryRun && req.At.IsZero() && req.Cron == "" {
		err = ps.takeOverCordons(ctx, hosts)
	}
	report.Host, report.Also = spec.Drain, spec.DrainAlso
	for _, host := range hosts {
		if why := ps.status.DrainedUnheard(host); why.Code != "" {
			report.Reasons = append(report.Reasons, why)
			left = slices.DeleteFunc(left, func(u api.Unmanaged) bool { return u.Host == host })
		}
	}
	for _, u := range left {
		if why := u.Reason(); why.Code != "" {
			report.Reasons = append(report.Reasons, why)
		}
	}
	report.Unmanaged = left
	return report, err
}

// takeOverCordons turns cordons that a maintenance has set in advance into operator cordons, so that the maintenance
// does not lift them.
func (ps *Plans) takeOverCordons(ctx context.Context, hosts []string) error {
	for _, host := range hosts {
		if h, _ := ps.node.Host(host); h.CordonFor == record.ForDrain {
			if _, err := ps.Cordon(ctx, host, true); err != nil {
				return err
			}
		}
	}
	return nil
}

func (ps *Plans) beginOrRehearse(ctx context.Context, spec api.PlanSpec, s State, dry bool) (api.DrainReport, error) {
	if dry {
		if err := ps.mayMoveCold(ctx, spec); err != nil {
			return api.DrainReport{}, err
		}
		return ps.rehearse(ctx, spec, s)
	}
	report := Rehearse(spec, s)
	p, err := ps.put(ctx, spec)
	report.Plan = p.Spec.Name
	return report, err
}

// Return uncordons hosts and records a plan that moves their drained workloads back. A dry run only reports what it
// would do.
func (ps *Plans) Return(ctx context.Context, req api.ReturnRequest) (report api.DrainReport, err error) {
	if err := ps.node.CheckHosts(req.Hosts); err != nil {
		return report, err
	}
	if err := cmp.Or(req.Options.Check(), ps.mayReturn(req.Hosts)); err != nil {
		return report, err
	}
	req.Options.Clients = workerapi.LeaveClients // they go back to where their clients have known them
	s := ps.StateOf(Scope{Workloads: ps.drainedFrom(req.Hosts), Past: true})
	spec, stay := Return(req, s)
	if err := cmp.Or(Validate(spec), ps.mayMoveCold(ctx, spec)); err != nil && len(spec.Migrations) > 0 {
		return report, err
	}
	for _, host := range req.Hosts {
		if h, _ := ps.node.Host(host); h.Cordoned && !req.DryRun {
			if _, err := ps.Cordon(ctx, host, false); err != nil {
				return report, err
			}
		}
	}
	if len(spec.Migrations) > 0 {
		report, err = ps.beginOrRehearse(ctx, spec, s, req.DryRun)
	}
	report.Host, report.Also = req.Hosts[0], req.Hosts[1:]
	report.Items = append(append([]api.PlanResult{}, report.Items...), stay...)
	return report, err
}

// mayReturn refuses to bring workloads to hosts that are silent, or from which a plan would move them away again.
func (ps *Plans) mayReturn(hosts []string) (err error) {
	out := ps.node.HostsOut()
	for _, host := range hosts {
		if by := out[host]; by != "" {
			return errs.New(errs.Conflict, "maintenance %s is at work on %s", by, host).WithNext("drover show maintenance/%s", by)
		}
		if _, err := ps.fleet.Awake(host); err != nil {
			return err
		}
	}
	ps.node.Read(func(s *record.State) {
		for _, p := range node.Sorted(s.Plans) {
			for _, host := range p.Spec.Drained() {
				if Active(p) && !pending(p, time.Now()) && slices.Contains(hosts, host) {
					err = errs.New(errs.Conflict, "plan %s is still draining %s", p.Spec.Name, host).
						WithNext("wait for it, or drover plan cancel %s", p.Spec.Name)
				}
			}
		}
	})
	return err
}

// drainedFrom returns the living workloads that drains took from hosts.
func (ps *Plans) drainedFrom(hosts []string) (names []string) {
	ps.node.Read(func(s *record.State) {
		for name, w := range s.Workloads {
			if w.Active() && slices.ContainsFunc(w.Drained, func(host string) bool { return slices.Contains(hosts, host) }) {
				names = append(names, name)
			}
		}
	})
	return names
}
