package criu

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"drover/engine/internal/proc"
)

// stillFor is how long a dump or a restore may go on without getting any further. How long it takes in all follows from the tree and the disk, and
// has no bound: 16 GiB on an ordinary disk take minutes.
const stillFor = 60 * time.Second

// stillError is why a context ended whose work did not get any further.
type stillError struct{ lasted time.Duration }

func (e stillError) Error() string { return fmt.Sprintf("it got no further for %s", e.lasted) }

// Is makes the error match context.DeadlineExceeded.
func (e stillError) Is(target error) bool { return target == context.DeadlineExceeded }

// whileMoving returns a context that ends when moved has returned the same for that long, 0 for stillFor. cancel ends the watching.
func whileMoving(ctx context.Context, within time.Duration, moved func() uint64) (_ context.Context, cancel func()) {
	if within <= 0 {
		within = stillFor
	}
	ctx, end := context.WithCancelCause(ctx)
	go func() {
		last, since := moved(), time.Now()
		look := time.NewTicker(within / 20)
		defer look.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-look.C:
			}
			if now := moved(); now != last {
				last, since = now, time.Now()
			} else if time.Since(since) >= within {
				end(stillError{within})
				return
			}
		}
	}()
	return ctx, func() { end(nil) }
}

// moved adds up what grows while CRIU works: its processor time and that of the processes it makes, and the images.
func (s *swrk) moved(cgroup string) func() uint64 {
	return func() (sum uint64) {
		sum = ticks(s.cmd.Process.Pid)
		for _, pid := range proc.InCgroup(cgroup) {
			sum += ticks(pid)
		}
		files, _ := os.ReadDir(inDir(s.images, "."))
		for _, f := range files {
			if info, err := f.Info(); err == nil {
				sum += uint64(info.Size())
			}
		}
		return sum
	}
}

// ticks is the processor time that a process has used, 0 for one that is gone.
func ticks(pid int) uint64 {
	b, _ := os.ReadFile(filepath.Join("/proc", fmt.Sprint(pid), "stat"))
	_, rest, _ := strings.Cut(string(b), ") ")
	var user, system uint64
	if f := strings.Fields(rest); len(f) > 12 { // proc_pid_stat(5): utime and stime are the 14th and 15th field
		_, _ = fmt.Sscan(f[11], &user)
		_, _ = fmt.Sscan(f[12], &system)
	}
	return user + system
}
