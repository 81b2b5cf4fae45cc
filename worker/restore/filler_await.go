package restore

import (
	"context"
	"fmt"
	"strings"
	"time"

	"drover/engine"
	"drover/engine/filler"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/keeper"
	"drover/worker/resources"
)

// Filler is the process that puts a lazily restored tree's memory in place. An earlier worker may have started it.
type Filler struct {
	h    *resources.Host
	name string
}

// FillerOf returns that of a workload. It need not exist.
func FillerOf(h *resources.Host, name string) Filler { return Filler{h, name} }

// Possible fails with errs.Unavailable if this host cannot restore a tree without its memory.
func (s Filler) Possible(ctx context.Context) error {
	f, err := s.h.Keeper(s.name).Probe(ctx)
	if err == nil && !f.LazyPages {
		err = errs.New(errs.Unavailable, "CRIU or the kernel of this host cannot restore a service without its memory: %s", strings.Join(f.Missing, "; "))
	}
	return err
}

// Start starts it for the workload's images, as *service.Reservation.Fill does.
func (s Filler) Start(ctx context.Context, cgroup string, memory filler.Files, eager bool) (letGo func(), err error) {
	return s.h.Keeper(s.name).StartFiller(ctx, s.h.Images(s.name), cgroup, memory, eager)
}

// Filling returns its progress, as *service.Reservation.Filling does.
func (s Filler) Filling() (keeper.Filling, error) {
	return s.h.Keeper(s.name).Filling()
}

// Intervals for polling the filler while the tree is held and while it runs.
const (
	pollHeld    = time.Millisecond
	PollRunning = 50 * time.Millisecond
)

// Vouched waits until the filler confirms that it has every page, so that the tree may run.
func (s Filler) Vouched(ctx context.Context) error {
	return s.Await(ctx, pollHeld, func(f keeper.Filling, still time.Duration) (enough bool, err error) {
		if still >= StillFor {
			err = errs.New(errs.Failed, "%s", StandsStill(f, still))
		}
		return f.All > 0, err
	})
}

// hearsWithin is how long the engine may take to receive the filler's confirmation.
const hearsWithin = 10 * time.Second

// CommitVouched releases a tree after the filler's confirmation. The engine may receive that later than the worker, and
// until then refuses harmlessly with errs.Conflict, so this retries.
func CommitVouched(ctx context.Context, hold engine.Hold) error {
	for begun := time.Now(); ; {
		_, err := hold.Commit(ctx)
		err = errs.Wrap(err, "apply the final state")
		if err == nil || errs.KindOf(err) != errs.Conflict || time.Since(begun) > hearsWithin {
			return err
		}
		if !wait.Sleep(ctx, pollHeld) {
			return err
		}
	}
}

// Await polls the filler until it finishes or fails, or check returns true or an error. check gets the time since
// the last progress.
func (s Filler) Await(ctx context.Context, every time.Duration, check func(f keeper.Filling, still time.Duration) (enough bool, err error)) error {
	var still Stillness
	for {
		f, err := s.Filling()
		if kind := errs.KindOf(err); err != nil && (kind == errs.Failed || kind == errs.NotFound) {
			return err
		}
		if err == nil && f.Over {
			return nil
		}
		if err == nil {
			if enough, err := check(f, still.LookAt(f, time.Now())); enough || err != nil {
				return err
			}
		}
		if !wait.Sleep(ctx, every) {
			return ctx.Err()
		}
	}
}

// Filled waits until the filler has finished or failed.
func (s Filler) Filled(ctx context.Context) error {
	return s.Await(ctx, PollRunning, func(keeper.Filling, time.Duration) (bool, error) { return false, nil })
}

// StandsStill describes a filler that makes no progress.
func StandsStill(f keeper.Filling, lasts time.Duration) string {
	return fmt.Sprintf("its filler stands still: not one page in %s, after %d of %d MiB", lasts.Round(time.Second), f.Done>>20, f.All>>20)
}
