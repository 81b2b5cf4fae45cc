package doctor

import (
	"context"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/files/inventory"
)

// Local checks the local files of the host that go with workloads. Package worker/files/local documents the methods.
type Local interface {
	Changed(ctx context.Context, w workload.Status) ([]string, error)
	Inspect(ctx context.Context, w workload.Status, inv *workerapi.Inventory) ([]workerapi.Finding, inventory.Paths, error)
	CheckTarget(ctx context.Context, host string, inv *workerapi.Inventory) (_ []workerapi.Finding, comes func(file string) bool, _ error)
}

// changedBy returns where the watch has seen a tree change files.
func (d Doctor) changedBy(ctx context.Context, w workload.Status) ([]string, error) {
	if d.Local == nil {
		return nil, nil
	}
	return d.Local.Changed(ctx, w)
}

// inspectLocal adds a tree's local files to its inventory and findings.
func (d Doctor) inspectLocal(ctx context.Context, tree *check.Tree, w workload.Status) error {
	if d.Local == nil {
		return nil
	}
	found, offered, err := d.Local.Inspect(ctx, w, &tree.Inv)
	tree.Findings.List = append(withoutDecisions(tree.Findings.List, check.Stays, offered.Covers), found...)
	return errs.Wrap(err, "list the local files of service %s", w.Name)
}

// expectLocal says what becomes of a tree's local files on this host, and takes those that come along from the ones that the
// inventory demands. comes reports whether a path will be as on the source.
func (d Doctor) expectLocal(ctx context.Context, host string, inv *workerapi.Inventory) (_ []workerapi.Finding, comes func(string) bool, _ error) {
	if d.Local == nil || len(inv.Local) == 0 {
		return nil, func(string) bool { return false }, nil
	}
	found, comes, err := d.Local.CheckTarget(ctx, host, inv)
	if err != nil {
		return nil, nil, errs.Wrap(err, "compare the local files of service %s on %s", inv.Workload, host)
	}
	inv.Installed = slices.DeleteFunc(slices.Clone(inv.Installed), comes)
	return found, comes, nil
}

// withoutDecisions drops the findings that ask for a decision of some kind about a path that is settled.
func withoutDecisions(all []workerapi.Finding, kind string, isSettled func(path string) bool) []workerapi.Finding {
	return slices.DeleteFunc(all, func(f workerapi.Finding) bool {
		path, is := strings.CutPrefix(f.Decision, kind)
		return is && strings.HasPrefix(path, "/") && isSettled(path)
	})
}
