package capture

import (
	"context"
	"errors"
	"os"
	"time"

	"drover/engine"
	"drover/internal/model/migration"
	"drover/internal/wait"
	"drover/worker/files/mirror"
)

// Dump describes the dump of a tree.
type Dump struct {
	Options    engine.Options
	FinalState migration.FinalState
	Images     *os.File // an empty directory

	// Lazy leaves the memory out of the dump, for RestOfMemory. If the engine refuses that, the dump is made in full.
	Lazy bool
	// Full says where the pages of a full dump go. Without it, they go into Images.
	Full *FullDump

	// These three may be nil. An error from any of them fails the dump, and the tree runs on.

	// BeforeFreeze is called when CRIU is ready, and the tree still runs.
	BeforeFreeze func(context.Context) error
	// Frozen is called when the tree stands still. It returns when nothing else writes to the tree's files either.
	Frozen func(context.Context) error
	// WhileCopying runs while the last changes are copied.
	WhileCopying func(context.Context) error

	// Overtake lets the engine complete the dump while the last changes are still being copied. The caller must then call
	// AwaitCopying.
	Overtake bool
}

// Dump freezes and dumps the tree, copies the changes since the last round meanwhile, and returns while the tree is held.
// After an error the tree runs, unless a hold is returned too.
//
// A failed dump does not keep the tree frozen until the copying has ended. That goes on like a round; see AwaitCopying.
func (c *Capture) Dump(ctx context.Context, d Dump) (engine.Hold, error) {
	c.wasFull = !d.Lazy
	if d.Lazy {
		req := c.request(ctx, d)
		req.Lazy = true
		req.LazyShared = true
		hold, err := c.Engine.Dump(ctx, req)
		if !errors.Is(err, engine.ErrNotLazy) {
			return hold, err
		}
		if !c.warned {
			c.Log.Warn("lazy dump refused; CRIU reads all memory", "reason", err)
		}
		c.warned = true
		c.wasFull = true
	}
	if d.Full == nil {
		return c.Engine.Dump(ctx, c.request(ctx, d))
	}
	return dumpInto(ctx, c.Engine, c.request(ctx, d), *d.Full)
}

// WasFull reports whether CRIU reads the memory itself in the latest dump, which may be under way.
func (c *Capture) WasFull() bool { return c.wasFull }

// StillSince returns the time from which nothing has written to the tree's files in the latest dump.
func (c *Capture) StillSince() time.Time { return c.stillSince }

// request returns the request for one dump.
func (c *Capture) request(ctx context.Context, d Dump) engine.DumpRequest {
	c.changes = nil
	c.copying = nil
	return engine.DumpRequest{
		Tree: c.Tree, Options: d.Options, FinalState: d.FinalState, Images: d.Images, BeforeFreeze: d.BeforeFreeze,
		AtFreeze: func(frozen context.Context) error { return c.atFreeze(ctx, frozen, d) },
	}
}

// atFreeze runs while CRIU writes the images. frozen is cancelled if the dump fails. atFreeze must then return at once,
// because the tree runs again, and may stay fenced until it does. So the copying runs under ctx.
func (c *Capture) atFreeze(ctx, frozen context.Context, d Dump) error {
	if d.Frozen != nil {
		if err := d.Frozen(frozen); err != nil {
			return err
		}
	}
	c.stillSince = time.Now()
	if err := c.checkMounts(); err != nil {
		return err
	}
	if sinkIsBusy := c.wasFull && d.Full != nil && d.Full.Delivers; !sinkIsBusy {
		c.startCopying(ctx)
	}
	if d.WhileCopying != nil {
		if err := d.WhileCopying(frozen); err != nil {
			return err
		}
	}
	if d.Overtake {
		return nil
	}
	return c.AwaitCopying(frozen)
}

// copying is the copying of a frozen tree's changes in the background.
type copying struct {
	stop context.CancelFunc
	over chan struct{}
	err  error // valid once over is closed
}

func (c *Capture) startCopying(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	work := &copying{stop: stop, over: make(chan struct{})}
	c.copying = work
	since := c.stillSince
	go func() {
		defer close(work.over)
		defer stop()
		if c.Tracker != nil {
			work.err = c.copyFrozenPages(ctx)
		}
		if work.err == nil {
			_, work.err = c.copyFiles(ctx, mirror.PassOptions{When: mirror.Still, Since: since})
		}
	}()
}

// AwaitCopying returns when the changes of the latest dump have been copied, or ctx is done.
func (c *Capture) AwaitCopying(ctx context.Context) error {
	if c.copying == nil {
		return nil
	}
	select {
	case <-c.copying.over:
		return c.copying.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// StopCopying cancels that copying, and waits until it has stopped.
func (c *Capture) StopCopying() {
	if c.copying != nil {
		c.copying.stop()
		<-c.copying.over
	}
}

// A dump can fail for the moment, for example while a connection waits to be accepted. It is tried up to maxAttempts times,
// and the tree runs for betweenAttempts in between.
const (
	maxAttempts     = 8
	betweenAttempts = 50 * time.Millisecond
)

// Retry calls attempt, which calls Dump, until it does not fail with engine.ErrMoment. What a failed attempt has copied counts
// as sent. mayRepeat is asked before each repetition, and may be nil.
func (c *Capture) Retry(ctx context.Context, attempt func() error, mayRepeat func(failed int, err error) bool) error {
	for n := 1; ; n++ {
		err := attempt()
		if !errors.Is(err, engine.ErrMoment) || n == maxAttempts || mayRepeat != nil && !mayRepeat(n, err) {
			return err
		}
		if err := c.AwaitCopying(ctx); err != nil { // a pass that was cut short cannot be continued
			return err
		}
		if !wait.Sleep(ctx, betweenAttempts) {
			return ctx.Err()
		}
	}
}
