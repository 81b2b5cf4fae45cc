package hooks

import (
	"context"
	"errors"
	"slices"
	"time"

	"drover/engine"
)

// Restore is a hook around a restore. Its phases are listed in the order in which they run, and each may be nil. An error
// up to After fails the restore, and no process is left.
//
// A move starts its restore early, while the tree still runs on the source. Only the phases from ImagesReady on add to
// the pause.
type Restore struct {
	Name Name
	// Before runs before the engine starts, and must not read the images. Its changes to the request reach the hook's
	// other phases, the hooks below it in the list, and the engine.
	Before func(ctx context.Context, req *engine.RestoreRequest) error
	// EngineReady runs when the engine has started and waits for the images.
	EngineReady func(req engine.RestoreRequest) error
	// ImagesReady runs when the images are complete, before the engine reads them. It may edit them.
	ImagesReady func(req engine.RestoreRequest) error
	// After runs when the tree's processes exist, but have not executed an instruction.
	After func(req engine.RestoreRequest, hold engine.Hold) error
	// Undo reverts what After has changed outside the tree. It runs if this hook's After or a later After fails, before
	// the tree is killed. It does not run if the caller aborts the hold: see driver.Lifecycle.Remove.
	Undo func() error
	// Cleanup frees what Before has acquired. Unless Before has failed or was not reached, it always runs, and before
	// the next hook's After. err is the restore's error so far.
	Cleanup func(err error)
	// BeforeCommit runs in each call of Hold.Commit, just before the tree is released. An error leaves the tree held. It
	// does not run if the worker has restarted since the restore.
	BeforeCommit func() error
}

// ErrRestart stops the engine and starts it again, if the error of an ImagesReady wraps it. The hooks below that hook in
// the list are cleaned up and begin again with Before. The others, and the caller's AtReady, are not repeated.
var ErrRestart = errors.New("the restore must start again")

// Restore implements engine.Engine.
func (e Engine) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	all, err := inOrder(e.RestoreHooks, restoreOrder, func(h Restore) Name { return h.Name })
	if err != nil {
		return nil, err
	}
	r := restore{hooks: all, trace: emptyTrace(ctx), awaitImages: req.AtReady, lazy: req.Lazy}
	defer e.Log.DebugContext(ctx, "ran the hooks of a restore", "took", r.trace)
	hold, err := r.run(ctx, e.Engine, req)
	for err != nil && r.restartAt > r.first {
		_, _ = finish(ctx, r.trace, r.started[r.restartAt:], nil, err) // only cleans up, and returns err
		r.first, r.started, r.awaitImages = r.restartAt, r.started[:r.restartAt], nil
		hold, err = r.run(ctx, e.Engine, r.started[r.first-1].req)
	}
	if hold, err = finish(ctx, r.trace, r.started, hold, err); err != nil {
		return nil, err
	}
	return &restored{hold, all, r.trace}, nil
}

// restore is the state of one call of Engine.Restore.
type restore struct {
	hooks       []Restore
	started     []started[engine.RestoreRequest] // has the same indexes as hooks
	trace       *Trace
	awaitImages func(context.Context) (bool, error) // the caller's AtReady, or nil
	lazy        bool                                // the result of awaitImages, or else RestoreRequest.Lazy
	first       int                                 // index of the first hook of this attempt
	restartAt   int                                 // index of the hook below the one that returned ErrRestart
	readyAt     time.Time                           // when the engine got the images
}

// run makes one attempt: it calls each hook's Before, and then the engine.
func (r *restore) run(ctx context.Context, e engine.Engine, req engine.RestoreRequest) (engine.Hold, error) {
	for _, h := range r.hooks[r.first:] {
		if h.Before != nil {
			if err := r.trace.time(h.Name, before, func() error { return h.Before(ctx, &req) }); err != nil {
				return nil, err
			}
		}
		r.started = append(r.started, started[engine.RestoreRequest]{h.Name, req, h.After, h.Undo, h.Cleanup})
	}
	req.AtReady = r.atReady
	hold, err := e.Restore(ctx, req)
	if err == nil {
		r.trace.add(engineRestore, inEngine, time.Since(r.readyAt))
	}
	return hold, err
}

// atReady runs each hook's EngineReady, waits for the images, and runs each hook's ImagesReady.
func (r *restore) atReady(ctx context.Context) (lazy bool, err error) {
	hooks, started := r.hooks[r.first:], r.started[r.first:]
	for i, h := range slices.Backward(hooks) {
		if err := r.call(started[i], engineReady, h.EngineReady); err != nil {
			return false, err
		}
	}
	if r.awaitImages != nil {
		if r.lazy, err = r.awaitImages(ctx); err != nil {
			return false, err
		}
	}
	if r.first > 0 { // the tree has been paused throughout the restart
		r.trace.add(engineRestart, inEngine, time.Since(r.readyAt))
	}
	defer func() { r.readyAt = time.Now() }()
	for i, h := range hooks {
		if err := r.call(started[i], imagesReady, h.ImagesReady); err != nil {
			if errors.Is(err, ErrRestart) { // noted here, because the engine's process returns only the error's text
				r.restartAt = r.first + i + 1
			}
			return false, err
		}
	}
	return r.lazy, nil
}

// call runs and times one phase of a hook, unless f is nil.
func (r *restore) call(h started[engine.RestoreRequest], p phase, f func(engine.RestoreRequest) error) error {
	if f == nil {
		return nil
	}
	defer r.trace.start(h.name, p)()
	return f(h.req)
}

// restored is the hold of a restored tree. It adds the phase BeforeCommit.
type restored struct {
	engine.Hold
	hooks []Restore
	trace *Trace
}

// Commit implements engine.Hold.
func (r *restored) Commit(ctx context.Context) (engine.Stats, error) {
	for _, h := range r.hooks {
		if h.BeforeCommit != nil {
			if err := r.trace.time(h.Name, beforeCommit, h.BeforeCommit); err != nil {
				return engine.Stats{}, err
			}
		}
	}
	return r.Hold.Commit(ctx)
}
