package points

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/wait"
)

// The leader orders only those points dropped that a host reports. So the store itself removes what an interrupted
// transfer has left of a workload of which it has no point.

// How long such remains stay for the next attempt, which then need not send them again. The leader repeats a transfer
// between hosts, and a person repeats a fetch from a bucket.
const (
	resumesWithin      = 30 * time.Second
	fetchResumesWithin = 24 * time.Hour
)

// removeRemainsAfter calls removeRemains after a delay, unless another transfer fails before.
func (k *kept) removeRemainsAfter(delay time.Duration) {
	s := k.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if k.stopRemoval != nil {
		k.stopRemoval()
	}
	if s.ctx.Err() != nil {
		return
	}
	ctx, stop := context.WithCancel(s.ctx)
	k.stopRemoval = stop
	s.tasks.Go(func() {
		defer stop()
		if wait.Sleep(ctx, delay) {
			k.removeRemains()
		}
	})
}

// removeRemains removes packs that no snapshot uses, and an empty directory, if no point is here or on its way.
func (k *kept) removeRemains() {
	done := k.history.tryWrite()
	if done == nil {
		return
	}
	defer done()
	if len(k.s.Points(filepath.Base(k.dir))) > 0 {
		return
	}
	snapshots, err := k.history.repo.Snapshots(k.s.ctx)
	if err == nil && len(snapshots) == 0 {
		err = os.RemoveAll(filepath.Join(k.dir, repositoryDir))
	}
	if err != nil {
		k.s.warn("cannot remove the remains of a transfer of restore points", "dir", k.dir, "error", err)
	}
	select {
	case k.turn <- struct{}{}:
		_ = unix.Rmdir(k.dir) // whatever else is there stays
		<-k.turn
	default:
	}
}
