package move

import (
	"context"
	"time"

	"drover/internal/errs"
	"drover/worker/files/mirror"
)

// early sends a frozen tree's changes while CRIU is still dumping. If the dump fails, the tree resumes without waiting
// for the stream, and sending continues like a round.
type early struct {
	stop context.CancelFunc
	over chan struct{}
	err  error // valid once over is closed
}

// sendEarly starts sending the changes to the tree's memory and files.
func (d *finalDump) sendEarly(ctx context.Context) *early {
	ctx, stop := context.WithCancel(ctx)
	e, frozen := &early{stop: stop, over: make(chan struct{})}, time.Now()
	go func() {
		defer close(e.over)
		defer stop()
		if e.err = d.memory.sendChanges(ctx); e.err == nil {
			e.err = d.sendFilesEarly(ctx, frozen)
		}
	}()
	return e
}

// wait returns when all has been sent, or when ctx is done. A nil early has nothing to send.
func (e *early) wait(ctx context.Context) error {
	if e == nil {
		return nil
	}
	select {
	case <-e.over:
		return e.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// end cancels sending and waits until it has stopped.
func (e *early) end() {
	if e != nil {
		e.stop()
		<-e.over
	}
}

// sendFilesEarly sends the file changes. Another pass follows the dump, because CRIU creates links to open files whose
// names were deleted.
func (d *finalDump) sendFilesEarly(ctx context.Context, frozen time.Time) error {
	if _, err := d.src.files.send(ctx, mirror.PassOptions{When: mirror.Still, Since: frozen}); err != nil {
		return errs.Wrap(err, "carry files")
	}
	d.lastPass = mirror.Again
	return nil
}
