// Package treestate wraps an engine so that it saves and restores what CRIU leaves out of a tree: its limits and
// priorities, its own network and the speed of its connections. Start with Dumper and NewRestorer.
package treestate

import (
	"context"

	"drover/engine"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
)

// Dumper returns the engine for all dumps of a tree: of moves, checkpoints and restore points. check, which may be nil,
// looks at the frozen tree.
func Dumper(h *resources.Host, r records.Record, e engine.Engine, check func(engine.Tree) error) engine.Engine {
	return dumper{doorman{networker{cutter{examiner{e, check}, h, r}, h, r.Spec}, h, r}}
}

// examiner is an engine whose dumps fail if the frozen tree could not be restored as it is.
type examiner struct {
	engine.Engine
	check func(engine.Tree) error
}

// Dump implements engine.Engine.
func (e examiner) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	if e.check != nil {
		AlsoAtFreeze(&req, func() error { return e.check(req.Tree) })
	}
	return e.Engine.Dump(ctx, req)
}

// AlsoAtFreeze makes a dump call f while CRIU writes its images, beside what it calls then already. The error of those
// earlier calls is preferred.
func AlsoAtFreeze(req *engine.DumpRequest, f func() error) {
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

// OnceReady makes a restore call f when its images are complete, after what it calls then already.
func OnceReady(req *engine.RestoreRequest, f func() error) {
	before, lazy := req.AtReady, req.Lazy
	req.AtReady = func(ctx context.Context) (_ bool, err error) {
		if before != nil {
			if lazy, err = before(ctx); err != nil {
				return lazy, err
			}
		}
		return lazy, f()
	}
}
