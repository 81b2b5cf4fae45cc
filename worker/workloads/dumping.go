package workloads

import (
	"context"

	"drover/engine"
	"drover/internal/migration"
	"drover/worker/keeper"
)

// dumping returns the engine for all dumps of a tree: of moves, checkpoints and restore points.
func (h *Host) dumping(k *keeper.Client, r record) engine.Engine {
	return dumper{networker{examiner{k, h, r}, h, r.Spec}}
}

// examiner is an engine whose dumps fail if the frozen tree could not be restored as it is.
type examiner struct {
	engine.Engine
	h   *Host
	rec record
}

// Dump implements engine.Engine.
func (e examiner) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	if check := e.h.cfg.Frozen; check != nil {
		alsoAtFreeze(&req, func() error { return check(e.rec.Spec, req.Tree, e.rec.Role == migration.Source) })
	}
	return e.Engine.Dump(ctx, req)
}

// alsoAtFreeze makes a dump call f while CRIU writes its images, beside what it calls then already. The error of those
// earlier calls is preferred.
func alsoAtFreeze(req *engine.DumpRequest, f func() error) {
	before := req.AtFreeze
	req.AtFreeze = func(ctx context.Context) (err error) {
		ended := make(chan error, 1)
		go func() { ended <- f() }()
		if before != nil {
			err = before(ctx)
		}
		if own := <-ended; err == nil {
			err = own
		}
		return err
	}
}
