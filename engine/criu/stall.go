package criu

import (
	"context"
	"fmt"
	"os"
	"time"

	"drover/internal/linux/proc"
)

// stallTimeout is how long a dump or restore may run without progress. The total time has no limit, because it depends on
// the tree and the disk: 16 GiB take minutes on an ordinary disk.
const stallTimeout = 60 * time.Second

// stallError is the cause of a context that was cancelled for lack of progress.
type stallError struct{ lasted time.Duration }

func (e stallError) Error() string { return fmt.Sprintf("it got no further for %s", e.lasted) }

// Is makes the error match context.DeadlineExceeded.
func (e stallError) Is(target error) bool { return target == context.DeadlineExceeded }

// untilStalled returns a context that ends when the progress counter moved has not changed for within. A within of 0
// means stallTimeout. cancel stops the polling.
func untilStalled(ctx context.Context, within time.Duration, moved func() uint64) (_ context.Context, cancel func()) {
	if within <= 0 {
		within = stallTimeout
	}
	ctx, end := context.WithCancelCause(ctx)
	go func() {
		last, since := uint64(0), time.Now() // polling now would compete with CRIU
		poll := time.NewTicker(within / 20)
		defer poll.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-poll.C:
			}
			if now := moved(); now != last {
				last, since = now, time.Now()
			} else if time.Since(since) >= within {
				end(stallError{within})
				return
			}
		}
	}()
	return ctx, func() { end(nil) }
}

// moved returns a progress counter for CRIU: the sum of its CPU time, the CPU time of the processes in cgroup, and the
// size of the images.
func (s *swrk) moved(cgroup string) func() uint64 {
	return func() (sum uint64) {
		sum = cpuTime(s.cmd.Process.Pid)
		for _, pid := range proc.InCgroup(cgroup) {
			sum += cpuTime(pid)
		}
		_ = withPath(s.images, func(images string) error { // images that cannot be read show no progress
			files, err := os.ReadDir(images)
			for _, f := range files {
				if info, err := f.Info(); err == nil {
					sum += uint64(info.Size())
				}
			}
			return err
		})
		return sum
	}
}

// cpuTime returns the CPU time of a process in nanoseconds, or 0 if it is gone.
func cpuTime(pid int) uint64 {
	p, _ := proc.Stat(pid)
	return uint64(p.CPU)
}
