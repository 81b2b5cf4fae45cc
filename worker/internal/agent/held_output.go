package agent

import (
	"context"
	"errors"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/workloads"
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

// errNotNewest says that a point that was to be resumed has been followed by another.
var errNotNewest = errors.New("it is no longer the newest")

// withPoint is points.Store.With for a path that may be a Point.Resume. It tells f whether it is, and returns the
// directory under which the point was listed.
func (a *Agent) withPoint(name, path string, key atrest.Secret, f func(at string, resume bool) error) (dir string, release func(), err error) {
	for range 3 { // the store may exchange its two copies between Resolve and With
		dir, resume, err := a.kept.Resolve(name, path)
		if err != nil {
			return "", nil, err
		}
		release, err := a.kept.With(dir, key, func(at string) error {
			if resume && !a.kept.HasNewest(name, at) {
				return errNotNewest
			}
			return f(at, resume)
		})
		if !errors.Is(err, errNotNewest) {
			return dir, release, err
		}
	}
	return "", nil, errs.New(errs.Conflict, "restore points of %s still arrive", name).
		WithNext("see that its host is off, and try again")
}
