package agent

import (
	"context"

	"drover/internal/atrest"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	workerapi "drover/worker/api"
	"drover/worker/workloads"
)

// outputHolder is the part of Workloads that holds output, and restores connections.
type outputHolder interface {
	HoldOutput(ctx context.Context, name string, hold bool) error
	HoldsOutput(name string) bool
	Resume(
		ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret,
	) (workload.Status, error)
}

// Inspect implements workerapi.Worker. It looks at the tree between two restore points.
func (a *Agent) Inspect(ctx context.Context, name string) (workerapi.Inventory, error) {
	if h, takesPoints := a.workloads.(*workloads.Host); takesPoints {
		done, err := h.BetweenPoints(ctx, name)
		if err != nil {
			return workerapi.Inventory{}, err
		}
		defer done()
	}
	inv, err := a.doctorCalls.Inspect(ctx, name)
	inv.Findings = append(inv.Findings, a.execFindings(name)...)
	return inv, err
}

// usePoint is points.Store.Use for a path that may be a Point.Resume, and reports whether it is.
func (a *Agent) usePoint(name, path string, key atrest.Secret) (dir string, resume bool, release func(), err error) {
	for range 3 { // the store may exchange its two copies between Resolve and Use
		if dir, resume, err = a.kept.Resolve(name, path); err == nil {
			dir, release, err = a.kept.Use(dir, key)
		}
		if err != nil || !resume || a.kept.HasNewest(name, dir) {
			return dir, resume, release, err
		}
		release()
	}
	return "", false, nil, errs.New(errs.Conflict, "restore points of %s still arrive", name).
		WithNext("see that its host is off, and try again")
}
