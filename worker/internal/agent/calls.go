package agent

import (
	"context"
	"io"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// workloadCalls is the part of workerapi.Worker that package workloads implements directly.
type workloadCalls interface {
	Workloads(ctx context.Context) ([]workload.Status, error)
	Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error)
	Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error)
	Remove(ctx context.Context, name string, force bool) error
	RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error
	Continue(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	Logs(ctx context.Context, name string, opts workerapi.LogOptions, w io.Writer) error
	Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error)
	Restore(ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret) (workload.Status, error)
	Cede(ctx context.Context, name string) error
	Withdraw(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	Probe(ctx context.Context, name string, req workerapi.ProbeRequest) (workerapi.ProbeReport, error)
}

// Open implements workerapi.Worker. Like Checkpoint it waits for the engine's first probe here, so that it does not do
// so while holding the workload's turn.
func (a *Agent) Open(ctx context.Context, req workerapi.OpenRequest) (workerapi.SessionState, error) {
	if err := a.engine.await(ctx); err != nil {
		return workerapi.SessionState{}, errs.New(errs.KindOf(err), "open migration %s: %w", req.Migration, err)
	}
	if req.Role == migration.Source {
		if req.DryRun && a.workloads.HoldsOutput(req.Spec.Name) { // the record would not know that its output passes
			return workerapi.SessionState{}, errs.New(errs.Refused,
				"a dry run would interrupt the restore points that the output of %s waits for", req.Spec.Name).
				WithNext("drover doctor %s --to %s checks it without copying", req.Spec.Name, req.Target.Host)
		}
		lift, err := a.endExecs(ctx, req)
		if err != nil {
			return workerapi.SessionState{}, err
		}
		defer lift()
		a.guard.Pause(req.Spec.Name)
	}
	return a.Registry.Open(ctx, req)
}

// Checkpoint implements workerapi.Worker.
func (a *Agent) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	if err := a.engine.await(ctx); err != nil {
		return workerapi.CheckpointReport{}, errs.New(errs.KindOf(err), "checkpoint workload %s: %w", name, err)
	}
	return a.workloadCalls.Checkpoint(ctx, name, dir, final)
}
