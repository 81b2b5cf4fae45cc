package hooks

import (
	"cmp"
	"context"
	"sync"
	"time"

	"drover/engine"
)

// Dump is a hook around a dump. Its phases are listed in the order in which they run, and each may be nil. An error from
// any phase fails the dump, and the tree runs on.
type Dump struct {
	Name Name
	// Before runs while the tree still runs, so slow preparations belong here. Its changes to the request reach the
	// hook's other phases, the hooks below it in the list, and the engine.
	Before func(ctx context.Context, req *engine.DumpRequest) error
	// BeforeCopy runs once the tree is frozen, and delays the caller's DumpRequest.AtFreeze, which copies the tree's last
	// changes. It does not delay WhileFrozen, and is skipped if the caller has no AtFreeze.
	BeforeCopy func(ctx context.Context)
	// WhileFrozen runs while the engine writes its images, concurrently with the other hooks and the caller's AtFreeze.
	// It lengthens the pause only if it is the slowest of them. It may add files to req.Images.
	WhileFrozen func(req engine.DumpRequest) error
	// After runs when the images are complete, and may edit them. The tree is still frozen, so all its time adds to the
	// pause.
	After func(req engine.DumpRequest, hold engine.Hold) error
	// Undo reverts what After has changed outside the images. It runs if this hook's After or a later After fails,
	// before the tree resumes. It does not run if the caller aborts the hold, which may happen after a restart of the
	// worker: see driver.Source.TakeBack.
	Undo func() error
	// Cleanup frees what Before has acquired. Unless Before has failed or was not reached, it always runs, and before
	// the next hook's After. err is the dump's error so far.
	Cleanup func(err error)
}

// Dump implements engine.Engine.
func (e Engine) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	all, err := inOrder(e.DumpHooks, dumpOrder, func(h Dump) Name { return h.Name })
	if err != nil {
		return nil, err
	}
	d := dump{hooks: all, trace: emptyTrace(ctx), copyChanges: req.AtFreeze}
	defer e.Log.DebugContext(ctx, "ran the hooks of a dump", "took", d.trace)
	hold, err := d.run(ctx, e.Engine, req)
	return finish(ctx, d.trace, d.started, hold, err)
}

// dump is the state of one call of Engine.Dump.
type dump struct {
	hooks       []Dump
	started     []started[engine.DumpRequest] // has the same indexes as hooks
	trace       *Trace
	copyChanges func(context.Context) error // the caller's AtFreeze, or nil
	frozenAt    time.Time                   // when the engine reported the freeze
}

// run calls each hook's Before, and then the engine.
func (d *dump) run(ctx context.Context, e engine.Engine, req engine.DumpRequest) (engine.Hold, error) {
	for _, h := range d.hooks {
		if h.Before != nil {
			if err := d.trace.time(h.Name, before, func() error { return h.Before(ctx, &req) }); err != nil {
				return nil, err
			}
		}
		d.started = append(d.started, started[engine.DumpRequest]{h.Name, req, h.After, h.Undo, h.Cleanup})
	}
	req.AtFreeze = d.atFreeze
	hold, err := e.Dump(ctx, req)
	if err == nil { // the engine's figure begins at the freeze itself, and ours includes the engine's reply
		d.trace.add(engineDump, inEngine, max(hold.Stats().Frozen, time.Since(d.frozenAt)))
	}
	return hold, err
}

// atFreeze runs the caller's AtFreeze and each hook's WhileFrozen concurrently, and waits for all. It returns the caller's
// error, or else the first in the order of the hooks.
func (d *dump) atFreeze(ctx context.Context) error {
	d.frozenAt = time.Now()
	var running sync.WaitGroup
	failures := make([]error, len(d.hooks))
	for i, h := range d.hooks {
		if h.WhileFrozen != nil {
			running.Go(func() {
				defer d.trace.start(h.Name, whileFrozen)()
				failures[i] = h.WhileFrozen(d.started[i].req)
			})
		}
	}
	err := d.copyLastChanges(ctx)
	running.Wait()
	return cmp.Or(err, cmp.Or(failures...))
}

// copyLastChanges runs each hook's BeforeCopy, and then the caller's AtFreeze.
func (d *dump) copyLastChanges(ctx context.Context) error {
	if d.copyChanges == nil {
		return nil
	}
	for _, h := range d.hooks {
		if h.BeforeCopy != nil {
			stop := d.trace.start(h.Name, beforeCopy)
			h.BeforeCopy(ctx)
			stop()
		}
	}
	defer d.trace.start(lastCopy, whileFrozen)()
	return d.copyChanges(ctx)
}
