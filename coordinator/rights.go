package coordinator

import (
	"context"
	"io"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// require refuses a caller who lacks the role for an action. A call that names no caller comes from this process.
func require(ctx context.Context, need api.Need, action string) error {
	if p, ok := link.PeerFrom(ctx); ok && !need.Admits(p) {
		return errs.New(errs.Forbidden, "%s may not %s: it takes a caller of the role %s", p, action, need).
			WithNext("ask somebody who has the role %s", need)
	}
	return nil
}

func mayNotReadLogs(p pki.Principal) error {
	err := errs.New(errs.Forbidden, "%s may not read logs: it takes a caller of the role operator, or one with the right --logs", p)
	if p.Role == pki.RoleOperator {
		return err.WithNext("ask an admin: drover operator set %s --role %s --logs --key FILE", p.Name, p.Level)
	}
	return err
}

// Logs ends within a second if its caller loses the right to read logs. That, unlike a change of role, closes no
// connection.
func (s service) Logs(ctx context.Context, name string, opts workerapi.LogOptions, w io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		if wait.Until(ctx, time.Second, func() bool { return !node.MayReadLogs(ctx, s.node) }) {
			p, _ := link.PeerFrom(ctx)
			cancel(mayNotReadLogs(p))
		}
	}()
	err := s.Services.Logs(ctx, name, opts, w)
	if cause := context.Cause(ctx); cause != nil && errs.KindOf(cause) == errs.Forbidden {
		return cause
	}
	return err
}

// Drills leaves out what the commands of probes and rehearsed units have printed, unless the caller may read logs.
func (s service) Drills(ctx context.Context, name string) ([]api.Drill, error) {
	all, err := s.drills.Drills(ctx, name)
	if node.MayReadLogs(ctx, s.node) {
		return all, err
	}
	for i := range all {
		all[i].Results = slices.Clone(all[i].Results) // the record shares them
		for j := range all[i].Results {
			result := &all[i].Results[j]
			if result.Start != nil {
				start := *result.Start
				start.Said, result.Start = "", &start
			}
			result.Probes = slices.Clone(result.Probes)
			for k, p := range result.Probes {
				if len(p.Probe.Command) > 0 {
					result.Probes[k].Said = ""
				}
			}
		}
	}
	return all, err
}

// Continue lets only operators go back to a fenced copy: that loses data, and with a false Off makes two copies.
func (s service) Continue(ctx context.Context, name string, o api.ContinueOptions) (api.Workload, error) {
	if o.Force || o.Off != "" {
		if err := require(ctx, api.NeedOperator, "use --force or --off"); err != nil {
			return api.Workload{}, err
		}
	}
	w, err := s.Services.Continue(ctx, name, o)
	return status.Redacted(ctx, w), err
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
	return s.plans.SteerPlan(ctx, name, to)
}

// Cordon lets only admins reopen a host that a maintenance drains, because the maintenance then fails.
func (s service) Cordon(ctx context.Context, host string, on bool) (api.Host, error) {
	drained := func(h api.MaintainedHost) bool { return h.Name == host && h.Step == api.StepDraining }
	for _, m := range s.node.Maintenances() {
		if !on && m.Ended.IsZero() && slices.ContainsFunc(m.Hosts, drained) {
			if err := require(ctx, api.NeedAdmin, "uncordon "+host+", which maintenance "+m.Spec.Name+" drains"); err != nil {
				return api.Host{}, err
			}
		}
	}
	return s.plans.Cordon(ctx, host, on)
}

// ChangeUnmanaged lets only admins change the rules that hold for all hosts.
func (s service) ChangeUnmanaged(ctx context.Context, change api.UnmanagedChange) (api.UnmanagedRules, error) {
	if change.Refuse != nil || len(change.Hosts) == 0 {
		if err := require(ctx, api.NeedAdmin, "change the cluster's rules for unmanaged services"); err != nil {
			return api.UnmanagedRules{}, err
		}
	}
	return s.discovery.Change(ctx, change)
}

// Submit requires the role that the request takes.
func (s service) Submit(ctx context.Context, req api.OperationRequest) (api.Operation, error) {
	if err := require(ctx, req.Need(), "use the recovery key"); err != nil {
		return api.Operation{}, err
	}
	return s.operations.Submit(ctx, req)
}

// Migrate admits a move that a person asks for, and remembers why if it is refused.
func (s service) Migrate(ctx context.Context, req api.MigrateRequest) (api.Migration, error) {
	m, err := s.Moves.Migrate(ctx, req)
	if w, missing := s.node.Workload(req.Workload); missing == nil {
		s.status.NoteRefusal(w, err, time.Now().UTC())
	}
	return m, err
}

// Remove forgets the workload's last refusal when a copy is removed, because that copy is a common cause.
func (s service) Remove(ctx context.Context, name string, o api.RemoveOptions) (api.Removal, error) {
	stays, err := s.Services.Remove(ctx, name, o)
	if err == nil {
		s.status.NoteRefusal(record.Workload{Name: name}, nil, time.Now())
	}
	return stays, err
}
