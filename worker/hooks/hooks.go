package hooks

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"drover/engine"
	"drover/internal/errs"
)

// Engine is an engine that runs hooks around the dumps and restores of the engine that it embeds.
type Engine struct {
	engine.Engine
	// DumpHooks and RestoreHooks return the tree's hooks, in any order; nil means none. They are called once for each
	// operation, so the phases of a hook can share variables.
	DumpHooks    func() []Dump
	RestoreHooks func() []Restore
	// Log gets the timings of each operation, at the level debug.
	Log *slog.Logger
}

// inOrder calls list, and sorts its hooks by order. It fails if a name is not in order, or is used twice.
func inOrder[H any](list func() []H, order []Name, nameOf func(H) Name) ([]H, error) {
	if list == nil {
		return nil, nil
	}
	position := func(h H) int { return slices.Index(order, nameOf(h)) }
	all := slices.SortedFunc(slices.Values(list()), func(a, b H) int { return position(a) - position(b) })
	for i, h := range all {
		if position(h) < 0 || i > 0 && nameOf(all[i-1]) == nameOf(h) {
			return nil, errs.New(errs.Invalid, "hook %q has no place of its own in worker/hooks/order.go", nameOf(h))
		}
	}
	return all, nil
}

// started is a hook whose Before has succeeded, with the phases that follow the engine's work. R is the type of request.
type started[R any] struct {
	name    Name
	req     R // as the hook's Before has left it
	after   func(R, engine.Hold) error
	undo    func() error
	cleanup func(error)
}

// finish runs After and Cleanup of each hook, last hook first. hold and err are the operation's result so far. Once there
// is an error, only Cleanup runs.
func finish[R any](ctx context.Context, t *Trace, all []started[R], hold engine.Hold, err error) (engine.Hold, error) {
	for i, h := range slices.Backward(all) {
		if err == nil && h.after != nil {
			if err = t.time(h.name, after, func() error { return h.after(h.req, hold) }); err != nil {
				err = errors.Join(err, undoAll(t, all[i:]), hold.Abort(context.WithoutCancel(ctx)))
			}
		}
		if h.cleanup != nil {
			stop := t.start(h.name, cleanup)
			h.cleanup(err)
			stop()
		}
	}
	if err != nil {
		return nil, err
	}
	return hold, nil
}

// undoAll runs Undo of each hook, even if some fail.
func undoAll[R any](t *Trace, all []started[R]) (err error) {
	for _, h := range all {
		if h.undo != nil {
			err = errors.Join(err, t.time(h.name, undo, h.undo))
		}
	}
	return err
}
