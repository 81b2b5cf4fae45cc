package coordinator

// This file has the checks of a role that the table of routes cannot make: they depend on what a request names, or are
// made long after it.

import (
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/pki"
	"drover/internal/reason"
	"drover/transfer/link"
)

// require refuses a caller who lacks the role for an action. A call that names no caller comes from this process.
func require(ctx context.Context, need api.Need, action string) error {
	if p, ok := link.PeerFrom(ctx); ok && !need.Admits(p) {
		return errs.New(errs.Forbidden, "%s may not %s: it takes a caller of the role %s", p, action, need).
			WithNext("ask somebody who has the role %s", need)
	}
	return nil
}

// Continue lets only operators go back to a fenced copy: that loses data, and with a false Off makes two copies.
func (s service) Continue(ctx context.Context, name string, o api.ContinueOptions) (api.Workload, error) {
	if o.Force || o.Off != "" {
		if err := require(ctx, api.NeedOperator, "use --force or --off"); err != nil {
			return api.Workload{}, err
		}
	}
	w, err := s.Coordinator.Continue(ctx, name, o)
	return seenBy(ctx, w), err
}

// SteerPlan requires the role that it takes to make the plan.
func (s service) SteerPlan(ctx context.Context, name string, to api.PlanState) (_ api.Plan, err error) {
	s.node.Read(func(now *record.State) {
		if now.Plans[name].Spec.Drill != nil {
			err = require(ctx, api.NeedOperator, "steer plan "+name+", which drills")
		}
		for _, m := range now.Maintenances {
			if m.Ended.IsZero() && m.Plan == name && err == nil {
				err = require(ctx, api.NeedAdmin, "steer plan "+name+" of maintenance "+m.Spec.Name)
			}
		}
	})
	if err != nil {
		return api.Plan{}, err
	}
	return s.Coordinator.SteerPlan(ctx, name, to)
}

// Cordon lets only admins reopen a host that a maintenance drains, because the maintenance then fails.
func (s service) Cordon(ctx context.Context, host string, on bool) (api.Host, error) {
	drained := func(h api.MaintainedHost) bool { return h.Name == host && h.Step == api.StepDraining }
	for _, m := range s.maintenanceRecords() {
		if !on && m.Ended.IsZero() && slices.ContainsFunc(m.Hosts, drained) {
			if err := require(ctx, api.NeedAdmin, "uncordon "+host+", which maintenance "+m.Spec.Name+" drains"); err != nil {
				return api.Host{}, err
			}
		}
	}
	return s.Coordinator.Cordon(ctx, host, on)
}

// recordReader reads this coordinator's copy of the record.
type recordReader interface{ Read(func(*record.State)) }

// stillEntitled returns an error if the person who asked for something was removed since, or no longer has the role for
// it. author is a principal as the record stores it.
func stillEntitled(r recordReader, author string, need api.Need) error {
	p, _ := pki.ParsePrincipal(author)
	if p.Role != pki.RoleOperator {
		return nil
	}
	r.Read(func(s *record.State) { p.Level = s.Operators[p.Name].Role })
	if need.Admits(p) {
		return nil
	}
	return errs.New(errs.Forbidden, "%s asked for it, and no longer has the role %s", p.Name, need)
}

// orphaned returns why a maintenance must order no further command. It has no code if the maintenance may go on.
func orphaned(r recordReader, m api.Maintenance) reason.Reason {
	ahead := func(h api.MaintainedHost) bool { return h.Step == api.StepWaiting || h.Step == api.StepDraining }
	err := stillEntitled(r, m.By, api.NeedAdmin)
	if err == nil || !slices.ContainsFunc(m.Hosts, ahead) {
		return reason.Reason{}
	}
	return reason.New(reason.PlanPaused, "it is paused: %v", err).
		WithCommand("read its command with drover maintenance show %s; then drover maintenance resume %[1]s", m.Spec.Name)
}
