package doctor

import (
	"context"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/host/accounts"
)

// Attached checks the start files and jobs of workloads. Package worker/attached documents the methods.
type Attached interface {
	Inspect(ctx context.Context, w workload.Status, inv *workerapi.Inventory) (_ []workerapi.Finding, paths []string, err error)
	CheckTarget(ctx context.Context, host string, inv *workerapi.Inventory) (_ []workerapi.Finding, equal []string, err error)
	CheckAccounts(ctx context.Context, host string, inv workerapi.Inventory) (_ []workerapi.Finding, users, groups []accounts.Number, err error)
	InJob(ctx context.Context, name string) (func(pid int) bool, error)
	AwaitJobs(ctx context.Context) bool
}

// inspectAttached adds a tree's start files and jobs to its inventory and findings. It returns the paths of the
// start files.
func (d Doctor) inspectAttached(ctx context.Context, tree *check.Tree, w workload.Status) ([]string, error) {
	if d.Attached == nil {
		return nil, nil
	}
	found, paths, err := d.Attached.Inspect(ctx, w, &tree.Inv)
	tree.Findings.List = append(tree.Findings.List, found...)
	return paths, err
}

// expectAccounts tells a target which accounts it has once those of a tree have come along.
func (d Doctor) expectAccounts(ctx context.Context, inv workerapi.Inventory, dst *target) ([]workerapi.Finding, error) {
	if d.Attached == nil {
		return nil, nil
	}
	found, users, groups, err := d.Attached.CheckAccounts(ctx, dst.machine.Facts.Name, inv)
	if len(users) > 0 {
		dst.processes.ExpectAccounts(users, groups)
	}
	return found, errs.Wrap(err, "compare the accounts of service %s on %s", inv.Workload, dst.machine.Facts.Name)
}

// noteRunningJobs tells a tree which processes a move would wait for.
func (d Doctor) noteRunningJobs(ctx context.Context, tree *check.Tree) (err error) {
	if d.Attached != nil {
		tree.InJob, err = d.Attached.InJob(ctx, tree.Spec.Name)
	}
	return err
}

func isRefusal(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo }
