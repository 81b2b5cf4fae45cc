package definition

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// Cluster is what definitions need of a cluster.
type Cluster interface {
	Hosts(ctx context.Context) ([]api.Host, error)
	Workloads(ctx context.Context) ([]api.Workload, error)
	Groups(ctx context.Context) ([]api.WorkloadGroup, error)
	Networks(ctx context.Context) ([]api.Network, error)
	HostName(ctx context.Context, text string) string
	Run(ctx context.Context, req api.RunRequest) (api.Workload, error)
	UpdateWorkload(ctx context.Context, name string, req api.UpdateRequest) (api.Updated, error)
	Label(ctx context.Context, req api.LabelRequest) error
	SetGroup(ctx context.Context, change api.GroupChange) (api.WorkloadGroup, error)
	Protect(ctx context.Context, name string, p api.Protection) (api.Workload, error)
}

// Options say how steps are taken.
type Options struct {
	DryRun bool
	Grace  time.Duration // after which a tree that is restarted is killed; 0 for never
}

// The results of a step.
const (
	Created   = "created"
	Updated   = "updated"
	Unchanged = "unchanged"
	Skipped   = "skipped"
	Failed    = "failed"
)

// Outcome is what a step has done, or with DryRun would do.
type Outcome struct {
	Kind      string   `json:"kind"` // "group", "workload" or "protection"
	Name      string   `json:"name"`
	Result    string   `json:"result"`
	DryRun    bool     `json:"dry_run,omitempty"`
	Host      string   `json:"host,omitempty"`
	Changes   []Change `json:"changes,omitempty"`
	Restarted bool     `json:"restarted"`
	Notes     []string `json:"notes,omitempty"`
	Error     string   `json:"error,omitempty"`
	Next      string   `json:"next,omitempty"`
}

// call is one change in the cluster. It adds what it learns to the outcome.
type call func(ctx context.Context, c Cluster, o Options, out *Outcome) error

// Step makes one group, workload or protection match its definition.
type Step struct {
	planned Outcome
	calls   []call
}

// Take takes the step. The outcome describes a failure too.
func (s Step) Take(ctx context.Context, c Cluster, o Options) (Outcome, error) {
	out := s.planned
	out.DryRun = o.DryRun
	for _, do := range s.calls {
		if err := do(ctx, c, o, &out); err != nil {
			out.Result, out.Error, out.Next = Failed, errs.Bounded(err).Error(), errs.NextOf(err)
			return out, err
		}
	}
	return out, nil
}

// change adds changes to the step, with the call that makes them. A dry run leaves the call out.
func (s *Step) change(changes []Change, do func(context.Context, Cluster, *Outcome) error) {
	if s.planned.Result == Unchanged {
		s.planned.Result = Updated
	}
	s.planned.Changes = append(s.planned.Changes, changes...)
	s.calls = append(s.calls, func(ctx context.Context, c Cluster, o Options, out *Outcome) error {
		if o.DryRun {
			return nil
		}
		return do(ctx, c, out)
	})
}

// Update returns the step that gives a workload the spec want. It fails if no update can do that.
func Update(have api.Workload, want workload.Spec) (Step, error) {
	s := Step{planned: Outcome{Kind: "workload", Name: have.Name, Host: have.Owner, Result: Unchanged}}
	want = Aligned(want, have.Spec)
	if _, _, err := have.Spec.Updated(want); err != nil {
		return s, err
	}
	if s.planned.Changes = Differences(have.Spec, want); len(s.planned.Changes) == 0 {
		return s, nil
	}
	s.planned.Result = Updated
	s.calls = []call{func(ctx context.Context, c Cluster, o Options, out *Outcome) error {
		done, err := c.UpdateWorkload(ctx, have.Name, api.UpdateRequest{Spec: want, Grace: o.Grace, DryRun: o.DryRun})
		out.Restarted, out.Notes = done.Restarted, append(out.Notes, done.Workload.Status.Notes...)
		return err
	}}
	return s, nil
}

// Ended reports whether a workload has no tree, and gets none unless somebody asks.
func Ended(w api.Workload) bool {
	return w.Status.State == workload.Lost || w.Status.State == workload.Exited && !w.Status.End.Restarts()
}
