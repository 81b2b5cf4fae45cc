package doctor

import (
	"context"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/base"
)

// Attached checks the start files and jobs of workloads. Package workloads/attached documents the methods.
type Attached interface {
	Inspect(ctx context.Context, w workload.Status, inv *workerapi.Inventory) (_ []workerapi.Finding, paths []string, err error)
	CheckTarget(ctx context.Context, host string, inv *workerapi.Inventory) (_ []workerapi.Finding, equal []string, err error)
	InJob(ctx context.Context, name string) (func(pid int) bool, error)
	AwaitJobs(ctx context.Context) bool
}

// inspectAttached adds a tree's start files and jobs to its inventory and findings. It returns the paths of the
// start files.
func (d Doctor) inspectAttached(ctx context.Context, tree *base.Tree, w workload.Status) ([]string, error) {
	if d.Attached == nil {
		return nil, nil
	}
	found, paths, err := d.Attached.Inspect(ctx, w, &tree.Inv)
	tree.Findings.List = append(tree.Findings.List, found...)
	return paths, err
}

// noteRunningJobs tells a tree which processes a move would wait for.
func (d Doctor) noteRunningJobs(ctx context.Context, tree *base.Tree) (err error) {
	if d.Attached != nil {
		tree.InJob, err = d.Attached.InJob(ctx, tree.Spec.Name)
	}
	return err
}

func isRefusal(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo }
