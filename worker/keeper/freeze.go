package keeper

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"drover/engine"
	"drover/engine/calls"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/worker/tree/cgroup"
)

// Freezer returns an engine whose Dump writes no images. It only holds the tree frozen, so that its files can be copied as
// of one instant. The tree runs on when the hold ends either way, or when the worker dies.
func (c *Client) Freezer() engine.Engine { return freezeOnly{c} }

type freezeOnly struct{ *Client }

func (c freezeOnly) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	if req.BeforeFreeze != nil {
		if err := req.BeforeFreeze(ctx); err != nil {
			return nil, err
		}
	}
	if err := c.noteDump(req.Images.Name()); err != nil { // so that the next worker thaws it, if the keeper dies too
		return nil, err
	}
	var said holdAnswer
	err := c.call(ctx, opFreeze, treeBody{Tree: req.Tree}, nil, &said)
	if err == nil {
		err = req.AtFreeze(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, c.Undo(context.WithoutCancel(ctx), req.Tree))
	}
	return newHold(c.Client, said), nil
}

// freezesWithin bounds the wait for threads that are in a system call which cannot be interrupted.
const freezesWithin = 10 * time.Second

// freeze answers opFreeze.
func (k *keeper) freeze(cl *call, r request) (any, error) {
	b, err := body[treeBody](r)
	if err != nil {
		return nil, err
	}
	over, err := k.begin()
	if err != nil {
		return nil, err
	}
	defer over()
	var resumer *calls.Resumer
	if inject.Supported {
		resumer = calls.NewResumer(StartInjector, k.log)
	}
	h := &frozenTree{tree: b.Tree, calls: resumer.Watching()}
	h.calls.Begin()
	h.since = time.Now()
	ctx, cancel := context.WithTimeout(cl.ctx, freezesWithin)
	defer cancel()
	if err := cgroup.Group(b.Tree.Cgroup).Freeze(ctx); err != nil {
		return nil, errors.Join(err, h.Abort(ctx))
	}
	said, err := k.registerHold(cl, opDump, r.Move, h)
	if err == nil {
		k.abortOnWorkerExit(cl, h)
	}
	return said, err
}

// frozenTree is the engine.Hold of a tree that only its cgroup's freezer holds.
type frozenTree struct {
	tree  engine.Tree
	since time.Time

	mu     sync.Mutex
	calls  *calls.Freeze
	lasted time.Duration // 0 until the thaw
}

func (h *frozenTree) Pid() int              { return h.tree.Pid }
func (h *frozenTree) Stats() engine.Stats   { return engine.Stats{} }
func (h *frozenTree) Lost() <-chan struct{} { return nil }

func (h *frozenTree) Commit(context.Context) (engine.Stats, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lasted == 0 {
		defer h.calls.Close()
		err := h.calls.Thaw(calls.Resumption{Cgroup: h.tree.Cgroup, Pids: proc.InCgroup(h.tree.Cgroup)})
		if err = errs.Except(err, fs.ErrNotExist); err != nil {
			return engine.Stats{}, errs.New(errs.Failed, "let pid %d run: %w", h.tree.Pid, err)
		}
		h.lasted = time.Since(h.since)
	}
	return engine.Stats{Frozen: h.lasted}, nil
}

func (h *frozenTree) Abort(ctx context.Context) error {
	_, err := h.Commit(ctx)
	return err
}
