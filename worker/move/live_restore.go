package move

import (
	"context"
	"errors"
	"os"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/hooks"
)

// restorer has CRIU restore the tree. It starts CRIU during copying, which keeps CRIU's start-up out of the pause.
type restorer struct {
	t   *target
	set *targetSet

	in         *incoming   // what has arrived; set from start to end
	ahead      *restoring  // set from start to end
	hold       engine.Hold // keeps the restored tree from running; nil until it is restored
	lazyMemory bool        // the filler supplies the memory, not the images
}

// start begins a restore from what arrives through in. The restore waits for finish, and the caller must call end.
func (r *restorer) start(ctx context.Context, in *incoming) {
	r.in = in
	r.ahead = r.restoreAhead(ctx)
}

// end cancels an unfinished restore and waits for it. A restored tree stays held.
func (r *restorer) end() {
	r.ahead.end()
	r.in = nil
	r.ahead = nil
}

// restoring is one call of rebuild, running in the background.
type restoring struct {
	images chan struct{} // closed when the images are complete
	ended  chan error    // delivers the result once
	end    func()        // cancels the restore and waits for it
}

// restoreAhead starts a restore that waits for its images.
func (r *restorer) restoreAhead(ctx context.Context) *restoring {
	run := &restoring{images: make(chan struct{}), ended: make(chan error, 1)}
	over := make(chan struct{})
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer close(over)
		run.ended <- r.rebuild(ctx, run.images)
	}()
	run.end = func() {
		cancel()
		<-over
	}
	return run
}

// finish completes the restore and returns with the tree held before its first instruction.
func (r *restorer) finish(ctx context.Context) error {
	release, err := r.set.waitStaged(ctx)
	defer release()
	if err != nil {
		return err
	}
	defer r.set.takeTurn()()
	begun := time.Now()
	select {
	case err := <-r.ahead.ended: // it failed to start, so retry; a later death shows only below
		r.t.log.Warn("cannot start the engine ahead of the restore; retrying", "error", err)
		r.ahead.end()
		r.ahead = r.restoreAhead(ctx)
	default:
	}
	close(r.ahead.images)
	if err := <-r.ahead.ended; err != nil {
		return err
	}
	r.t.log.Info("tree rebuilt", "took", time.Since(begun))
	r.t.pid = r.hold.Pid()
	if r.in.datagrams != nil {
		r.t.reservation.ExpectDatagrams(*r.in.datagrams)
	}
	return nil
}

// rebuild rebuilds the tree once its images are complete.
func (r *restorer) rebuild(ctx context.Context, complete <-chan struct{}) error {
	dir, err := os.Open(r.t.reservation.Images())
	if err != nil {
		return errs.New(errs.Failed, "open images: %w", err)
	}
	defer dir.Close()
	if err := wait.On(ctx, r.in.begun); err != nil {
		return err
	}
	given := r.in.shared.Inherit()
	closePidfd, err := r.set.passDescriptors(given)
	if err != nil {
		return err
	}
	defer closePidfd()
	ctx = hooks.WithTrace(hooks.WithForecasts(ctx, r.in.forecasts), &r.t.trace)
	x := r.t.reservation.Restore()
	options := x.Arrival.Options()
	options.CarryTasks = !r.t.host.cfg.CRIUTasks
	r.hold, err = x.Rebuild(ctx, engine.RestoreRequest{
		Images: dir, Options: options, FinalState: r.t.final, Inherit: given,
		AtReady: func(ctx context.Context) (lazy bool, err error) {
			if err := wait.On(ctx, complete); err != nil {
				return false, err
			}
			return r.completeImages()
		},
	})
	return errs.Wrap(err, "restore %s on %s", r.t.req.Spec.Name, r.t.host.cfg.Host)
}

// completeImages adds to the images what depends on all of them, and reports whether the filler supplies the memory.
func (r *restorer) completeImages() (lazy bool, err error) {
	r.lazyMemory = r.in.fill != nil && r.in.fill.pages > 0
	if r.lazyMemory {
		err = r.in.fill.seal()
	}
	return r.lazyMemory, errors.Join(err, r.in.shared.Finish(r.in.images), image.MapReservations(r.in.images))
}
