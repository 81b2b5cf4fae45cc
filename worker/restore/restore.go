// Package restore rebuilds a tree from CRIU's images, and lets it run. The target of a move, a recovery, a drill and the
// restore of a checkpoint all use it. They differ in where the data comes from, and in who decides that the tree may run:
//
//	                 images and files          memory                                released by
//	live move        the source's stream       the filler, from the page store       the verdict COMMIT
//	restore point    the point's directory     the filler, from the point's file     the restore itself; a trial never
//	checkpoint       its directory             CRIU, from the images                 the restore itself
//
// The first is in package move, and the others in package snapshot. Each has its driver prepare a place, brings the files,
// and then takes these steps:
//
//  1. Filler.Start, unless the images have all memory. The filler is the process that puts pages in place afterwards.
//  2. Restore.Rebuild, which returns with the tree held before its first instruction.
//  3. Filler.Vouched, which waits until the filler has every page within reach.
//  4. Release. Filler.Await then follows the filler to its end.
//
// Package capture does the opposite of all this.
package restore

import (
	"context"
	"errors"
	"maps"
	"os"
	"sync/atomic"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/driver"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
)

// Restore rebuilds one tree in the place that its driver has prepared.
type Restore struct {
	Host    *resources.Host
	Record  records.Record
	Keeper  keeper.Keeper
	Arrival driver.Arrival
	// Missed receives the limits and priorities that this host could not apply. It may be nil.
	Missed *[]string
}

// Rebuild restores the images of req with all hooks, and returns while the tree is held. req.Options are based on those of the
// Arrival. Rebuild adds the cgroup and the network namespace. It may begin before the images are there; see req.AtReady.
func (x Restore) Rebuild(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	req.Cgroup = x.Record.Place.Cgroup
	inherit := map[string]*os.File{} // a hook may add to it
	maps.Copy(inherit, req.Inherit)
	req.Inherit = inherit
	if path := x.Host.Address(x.Record.Spec).NetNS(); path != "" {
		ns, err := os.Open(path)
		if err != nil {
			return nil, errs.New(errs.Failed, "open its network namespace: %w", err)
		}
		defer ns.Close()
		inherit[driver.NetKey] = ns
	}
	var isLazy atomic.Bool
	isLazy.Store(req.Lazy)
	if ready := req.AtReady; ready != nil {
		req.AtReady = func(ctx context.Context) (lazy bool, err error) {
			lazy, err = ready(ctx)
			isLazy.Store(lazy)
			return lazy, err
		}
	}
	hold, err := driver.RestoreEngine(x.Host, x.Record, x.Arrival, x.Keeper, x.Missed).Restore(ctx, req)
	if err != nil && ctx.Err() == nil && isLazy.Load() {
		err = withFillerError(err, x.Keeper.Filling)
	}
	return hold, err
}

// hearsWithin is how long the engine may take to receive the filler's confirmation.
const hearsWithin = 10 * time.Second

// Release lets a rebuilt tree run, or leaves it stopped as its restore has asked. The engine may hear of the filler's
// confirmation later than the worker, and until then refuses harmlessly with errs.Conflict, so Release retries.
func Release(ctx context.Context, hold engine.Hold) error {
	for begun := time.Now(); ; {
		_, err := hold.Commit(ctx)
		isEarly := err != nil && errs.KindOf(err) == errs.Conflict && !errors.Is(err, engine.ErrDecided)
		if !isEarly || time.Since(begun) > hearsWithin || !wait.Sleep(ctx, pollHeld) {
			return errs.Wrap(err, "release the service")
		}
	}
}
