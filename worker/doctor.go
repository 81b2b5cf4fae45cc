package worker

import (
	"context"

	workerapi "drover/worker/api"
)

// Judge implements workerapi.Calls.
func (a *Agent) Judge(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error) {
	return a.doctor.Judge(ctx, inv)
}

// Inspect implements workerapi.Calls. It waits until no restore point of the tree is being taken.
func (a *Agent) Inspect(ctx context.Context, name string) (workerapi.Inventory, error) {
	done, err := a.services.BetweenPoints(ctx, name)
	if err != nil {
		return workerapi.Inventory{}, err
	}
	defer done()
	inv, err := a.doctor.Inspect(ctx, name)
	inv.Findings = append(inv.Findings, a.execFindings(name)...)
	return inv, err
}
