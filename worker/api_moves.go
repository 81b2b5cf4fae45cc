package worker

import (
	"context"

	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// Open implements workerapi.Calls. Like Checkpoint it waits for the engine's first probe here, so that it does not do
// so while holding the workload's lock.
func (a *Agent) Open(ctx context.Context, req workerapi.OpenRequest) (workerapi.SessionState, error) {
	if err := a.engine.await(ctx); err != nil {
		return workerapi.SessionState{}, errs.New(errs.KindOf(err), "open migration %s: %w", req.Migration, err)
	}
	if req.Role == migration.Source {
		if req.DryRun && a.services.HoldsOutput(req.Spec.Name) { // the cluster's record would not show that its output is no longer held
			return workerapi.SessionState{}, errs.New(errs.Refused,
				"a dry run would interrupt the restore points that the output of %s waits for", req.Spec.Name).
				WithNext("drover doctor %s --to %s checks it without copying", req.Spec.Name, req.Target.Host)
		}
		lift, err := a.endExecs(ctx, req)
		if err != nil {
			return workerapi.SessionState{}, err
		}
		defer lift()
		resume := a.guard.Suspend(req.Spec.Name)
		defer resume()
	}
	return a.Registry.Open(ctx, req)
}

// Checkpoint implements workerapi.Calls.
func (a *Agent) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	if err := a.engine.await(ctx); err != nil {
		return workerapi.CheckpointReport{}, errs.New(errs.KindOf(err), "checkpoint service %s: %w", name, err)
	}
	return a.workloadCalls.Checkpoint(ctx, name, dir, final)
}

// Cede implements workerapi.Calls.
func (a *Agent) Cede(ctx context.Context, name string) error {
	return a.services.Relinquish(ctx, name)
}
