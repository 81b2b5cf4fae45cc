package keeper

import (
	"context"
	"errors"
	"os"
	"sync"

	"drover/engine"
	"drover/internal/errs"
	"drover/worker/tree/cgroup"
)

// Probe implements engine.Engine in the keeper.
func (c *Client) Probe(ctx context.Context) (engine.Features, error) {
	var f engine.Features
	err := c.call(ctx, opProbe, nil, nil, &f)
	return f, err
}

// Dump implements engine.Engine in the keeper. The keeper owns the hold, so it outlives this worker.
func (c *Client) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	files, pages := dumpFiles(req.Images, req.Pages)
	asked := func(ctx context.Context, early bool) (any, error) {
		if early {
			return nil, req.BeforeFreeze(ctx)
		}
		return nil, req.AtFreeze(ctx)
	}
	if err := c.noteDump(req.Images.Name()); err != nil {
		return nil, err
	}
	body := dumpBody{Request: wireDump(req), Pages: pages, Ask: req.AtFreeze != nil, Early: req.BeforeFreeze != nil}
	var h holdAnswer
	if err := c.callAsking(ctx, opDump, body, files, asked, &h); err != nil {
		if errors.Is(err, engine.ErrLost) { // the keeper died; a living one cleans up itself
			err = errors.Join(err, c.Undo(context.WithoutCancel(ctx), req.Tree))
		}
		return nil, c.keepLog(err, req.Images, "dump.log")
	}
	return newHold(c, h), nil
}

// Restore implements engine.Engine in the keeper. The keeper owns the hold, so it outlives this worker.
func (c *Client) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	files := []*os.File{req.Images}
	var keys []string
	for key, f := range req.Inherit {
		keys, files = append(keys, key), append(files, f)
	}
	atReady := req.AtReady
	asked := func(ctx context.Context, _ bool) (any, error) { return atReady(ctx) }
	req.Images, req.Inherit = nil, nil
	var h holdAnswer
	if err := c.callAsking(ctx, opRestore, restoreBody{Request: req, Inherit: keys, Ask: atReady != nil}, files, asked, &h); err != nil {
		return nil, c.keepLog(err, files[0], "restore.log")
	}
	return newHold(c, h), nil
}

// Kill implements engine.Engine. It bypasses the keeper, so it also works if that is stopped or has exited.
func (c *Client) Kill(ctx context.Context, t engine.Tree) error {
	if t.Cgroup == "" {
		return errs.New(errs.Invalid, "kill pid %d: a service is killed by its cgroup, and none was given", t.Pid)
	}
	return cgroup.Group(t.Cgroup).Kill(ctx)
}

// Continue implements engine.Engine in the keeper.
func (c *Client) Continue(ctx context.Context, t engine.Tree, keepStopped []int) error {
	if err := c.checkHolder(); err != nil {
		return err
	}
	return c.call(ctx, opContinue, treeBody{Tree: t, KeepStopped: keepStopped}, nil, nil)
}

// Hold returns the keeper's hold, even an ended one, or nil. Ending a hold the same way twice gives the same result, so
// a worker can repeat a verdict after a crash.
func (c *Client) Hold(ctx context.Context) (engine.Hold, error) {
	h, err := c.held(ctx)
	if err != nil || h.ID == 0 {
		return nil, err
	}
	return newHold(c, h), nil
}

// HoldOf is like Hold, but returns only a restore's hold if restore is true, and only a dump's otherwise.
func (c *Client) HoldOf(ctx context.Context, restore bool) (engine.Hold, error) {
	h, err := c.held(ctx)
	if err != nil || h.ID == 0 || (h.Kind == opRestore) != restore {
		return nil, err
	}
	return newHold(c, h), nil
}

// held describes the keeper's hold, and fails if it is another's. A holder is noted before its dump begins, so checking
// after the call cannot miss the holder of the hold that the call has found.
func (c *Client) held(ctx context.Context) (holdAnswer, error) {
	var h holdAnswer
	if err := c.call(ctx, opHold, nil, nil, &h); err != nil {
		return h, err
	}
	return h, c.checkHolder()
}

// AbortDead aborts the hold that remains of a tree without processes, whoever holds it. The hold of a living tree is
// aborted only for its holder.
func (c *Client) AbortDead(ctx context.Context) error {
	as := *c
	var config Config
	err := readJSON(c.Dir.config(), &config)
	if err == nil && cgroup.Group(config.Cgroup).Empty() {
		as.Move, err = c.Holder()
	}
	if err != nil {
		return err
	}
	hold, err := as.Hold(ctx)
	if err != nil || hold == nil {
		return err
	}
	return hold.Abort(ctx)
}

// Forget discards an ended hold, if there is one, and the note of its dump.
func (c *Client) Forget(ctx context.Context) error {
	h, err := c.held(ctx)
	if err == nil && h.ID != 0 {
		err = c.call(ctx, opForget, holdBody{ID: h.ID}, nil, nil)
	}
	if err != nil && !c.dead() { // a dead keeper has no hold
		return err
	}
	return c.forgetDump()
}

func dumpFiles(images, pages *os.File) ([]*os.File, bool) {
	if pages == nil {
		return []*os.File{images}, false
	}
	return []*os.File{images, pages}, true
}

// hold is a keeper's hold as the worker sees it.
type hold struct {
	client *Client
	said   holdAnswer

	once sync.Once
	lost chan struct{}

	mu    sync.Mutex
	stats engine.Stats
}

func newHold(c *Client, said holdAnswer) *hold {
	return &hold{client: c, said: said, stats: said.Stats, lost: make(chan struct{})}
}

func (h *hold) Pid() int { return h.said.Pid }

func (h *hold) Stats() engine.Stats {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stats
}

// Commit commits the hold. It fails with engine.ErrLost if the keeper has died.
func (h *hold) Commit(ctx context.Context) (engine.Stats, error) {
	var s engine.Stats
	if err := h.client.call(ctx, opCommit, holdBody{ID: h.said.ID}, nil, &s); err != nil {
		if !errors.Is(err, engine.ErrLost) && h.client.dead() {
			err = errs.New(errs.Failed, "the keeper that held it has died: %w", errors.Join(err, engine.ErrLost))
		}
		return h.Stats(), err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stats = s
	return s, nil
}

// Abort undoes the operation, also when the keeper has died with the hold.
func (h *hold) Abort(ctx context.Context) error {
	err := h.client.call(ctx, opAbort, holdBody{ID: h.said.ID}, nil, nil)
	if err == nil || !errors.Is(err, engine.ErrLost) && !h.client.dead() {
		return err
	}
	var c Config
	if err := readJSON(h.client.Dir.config(), &c); err != nil {
		return err
	}
	if h.said.Kind == opRestore {
		_, err := killBriefly(ctx, cgroup.Group(c.Cgroup)) // KillTree waits for it when the copy is removed
		return err
	}
	return h.client.undo(ctx, engine.Tree{Pid: h.Pid(), Cgroup: c.Cgroup})
}

// dead reports whether the directory has no living keeper.
func (c *Client) dead() bool {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	return Gone(now, c.Dir) == nil
}

// Lost returns a channel that is closed if CRIU or the keeper dies. Watching starts at the first call and ends with the
// hold.
func (h *hold) Lost() <-chan struct{} {
	h.once.Do(func() {
		go func() {
			err := h.client.call(context.Background(), opAwaitLost, holdBody{ID: h.said.ID}, nil, nil)
			if err == nil || errs.KindOf(err) != errs.Conflict {
				close(h.lost)
			}
		}()
	})
	return h.lost
}
