package doctor

import (
	"context"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// Firewall compares who can reach a workload on two hosts. Package worker/network/firewall documents the methods.
type Firewall interface {
	Inspect(ctx context.Context, inv *workerapi.Inventory) ([]workerapi.Finding, error)
	CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error)
}

// inspectFirewall adds who can reach a tree to its inventory and findings.
func (d Doctor) inspectFirewall(ctx context.Context, tree *check.Tree) error {
	if d.Firewall == nil {
		return nil
	}
	found, err := d.Firewall.Inspect(ctx, &tree.Inv)
	tree.Findings.List = append(tree.Findings.List, found...)
	return errs.Wrap(err, "find out who can reach service %s", tree.Spec.Name)
}

// checkFirewall says whether the same clients would reach a tree on this host.
func (d Doctor) checkFirewall(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error) {
	if d.Firewall == nil {
		return nil, nil
	}
	found, err := d.Firewall.CheckTarget(ctx, inv)
	return found, errs.Wrap(err, "find out who would reach service %s", inv.Workload)
}
