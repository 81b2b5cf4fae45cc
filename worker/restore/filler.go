package restore

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"drover/engine/filler"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/keeper"
	"drover/worker/resources"
)

// Filler is the process that puts a lazily restored tree's memory in place. An earlier worker may have started it.
type Filler struct {
	// Failure returns the error of a filler whose report has gone with its tree, or nil. It may be nil itself.
	Failure func() error

	h    *resources.Host
	name string
}

// FillerOf returns that of a workload. It need not exist.
func FillerOf(h *resources.Host, name string) Filler { return Filler{h: h, name: name} }

// Possible fails with errs.Unavailable if this host cannot restore a tree without its memory.
func (s Filler) Possible(ctx context.Context) error {
	f, err := s.h.Keeper(s.name).Probe(ctx)
	if err == nil && !f.LazyPages {
		err = errs.New(errs.Unavailable, "CRIU or the kernel of this host cannot restore a service without its memory: %s", strings.Join(f.Missing, "; "))
	}
	return err
}

// Start starts a filler that waits for a lazy restore from the workload's images. The caller keeps ownership of memory; the
// filler reads it when the restore starts, and then runs until every page is in place, even if this process dies. Call letGo
// once the restore is held or abandoned. eager fills everything before the release (filler.Config.Eager).
func (s Filler) Start(ctx context.Context, cgroup string, memory filler.Files, eager bool) (letGo func(), err error) {
	return s.h.Keeper(s.name).StartFiller(ctx, s.h.Images(s.name), cgroup, memory, eager)
}

// Filling returns its progress. errs.Failed means that it has exited early: a released tree is dead or must be killed.
// errs.NotFound means that there is no filler. After any other error its state is unknown.
func (s Filler) Filling() (keeper.Filling, error) {
	f, err := s.h.Keeper(s.name).Filling()
	if err != nil && errs.KindOf(err) == errs.NotFound && s.Failure != nil {
		err = cmp.Or(s.Failure(), err)
	}
	return f, err
}

// Intervals for polling the filler while the tree is held and while it runs.
const (
	pollHeld    = time.Millisecond
	PollRunning = 50 * time.Millisecond
)

// Vouched waits until a held tree may run: the filler has confirmed that it has every page, or with eager has put all in place.
// It fails if the filler makes no progress for stallLimit, unless that is 0.
func (s Filler) Vouched(ctx context.Context, eager bool, stallLimit time.Duration) (keeper.Filling, error) {
	return s.poll(ctx, pollHeld, func(f keeper.Filling, still time.Duration) (enough bool, err error) {
		if stallLimit > 0 && still >= stallLimit {
			err = errs.New(errs.Failed, "%s", StandsStill(f, still))
		}
		return f.All > 0 && !eager, err
	})
}

// Await waits until the filler has finished or failed, or check returns an error. check, which may be nil, gets the progress
// and how long that has been the same.
func (s Filler) Await(ctx context.Context, check func(f keeper.Filling, still time.Duration) error) (keeper.Filling, error) {
	return s.poll(ctx, PollRunning, func(f keeper.Filling, still time.Duration) (enough bool, err error) {
		if check == nil {
			return false, nil
		}
		return false, check(f, still)
	})
}

// poll reads the progress until the filler has finished or failed, or check returns true or an error.
func (s Filler) poll(
	ctx context.Context, every time.Duration, check func(f keeper.Filling, still time.Duration) (enough bool, err error),
) (keeper.Filling, error) {
	var still Stillness
	for {
		f, err := s.Filling()
		switch {
		case err == nil && f.Over:
			return f, nil
		case err == nil:
			if enough, err := check(f, still.LookAt(f, time.Now())); enough || err != nil {
				return f, err
			}
		case errs.KindOf(err) == errs.Failed, errs.KindOf(err) == errs.NotFound:
			return f, err
		default:
			s.h.Log.Warn("cannot read the filler's progress", "workload", s.name, "error", err)
		}
		if !wait.Sleep(ctx, every) {
			return f, ctx.Err()
		}
	}
}

// StandsStill describes a filler that makes no progress.
func StandsStill(f keeper.Filling, lasts time.Duration) string {
	return fmt.Sprintf("its filler stands still: not one page in %s, after %d of %d MiB", lasts.Round(time.Second), f.Done>>20, f.All>>20)
}
