package process

import (
	"context"
	"errors"

	"drover/engine"
	workerapi "drover/worker/api"
	"drover/worker/internal/files"
	"drover/worker/internal/files/programs"
	"drover/worker/internal/hooks/treestate"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
)

// An adopted tree has no output, so that directory only brings the programs that the target lacks. The restore opens them
// there, and then deletes them. To the tree that is like an upgrade beneath it, and the next one starts with the host's.

func expectPrograms(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) (err error) {
	if h.Wants == nil {
		return nil
	}
	if r.Place.Wanted, err = h.Wants(ctx, inv); err != nil || r.Place.Wanted == nil {
		return err
	}
	return programs.MayRunIn(h.Store.Dir(), "a program of the tree")
}

// lender is an engine that restores a tree with the programs that have come with it.
type lender struct {
	engine.Engine
	h *resources.Host
	r records.Record
}

// Restore implements engine.Engine.
func (l lender) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	dir := l.h.Store.Output(l.r.Spec.Name)
	treestate.OnceReady(&req, func() error {
		plan, err := programs.ReadPlan(dir)
		if plan == nil {
			return err
		}
		return plan.Redirect(files.Through(req.Images), l.h.ForRestore(l.r, dir))
	})
	hold, err := l.Engine.Restore(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := programs.Unlink(dir); err != nil {
		return nil, errors.Join(err, hold.Abort(context.WithoutCancel(ctx)))
	}
	return hold, nil
}
