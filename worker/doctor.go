package worker

import (
	"context"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor"
)

// Doctor checks whether trees can move and whether this host can take them.
type Doctor interface {
	// Inspect returns what a target must provide to take the named tree.
	Inspect(ctx context.Context, name string) (workerapi.Inventory, error)
	// CheckTarget checks whether this host can take a tree with that inventory.
	CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error)
	// WithTrees returns a doctor that finds trees by calling list, so that it can inspect some that are not workloads.
	WithTrees(list func(context.Context) ([]workload.Status, error)) (Doctor, error)
}

// ownDoctor is the Doctor outside tests.
type ownDoctor struct{ doctor.Doctor }

func (d ownDoctor) CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error) {
	return d.Judge(ctx, inv)
}

func (d ownDoctor) WithTrees(list func(context.Context) ([]workload.Status, error)) (Doctor, error) {
	d.Workloads = list
	return d, nil
}

// Judge implements workerapi.Worker.
func (a *Agent) Judge(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error) {
	return a.doctor.CheckTarget(ctx, inv)
}

// Inspect implements workerapi.Worker. It waits until no restore point of the tree is being taken.
func (a *Agent) Inspect(ctx context.Context, name string) (workerapi.Inventory, error) {
	done, err := a.workloads.BetweenPoints(ctx, name)
	if err != nil {
		return workerapi.Inventory{}, err
	}
	defer done()
	inv, err := a.doctor.Inspect(ctx, name)
	inv.Findings = append(inv.Findings, a.execFindings(name)...)
	return inv, err
}
