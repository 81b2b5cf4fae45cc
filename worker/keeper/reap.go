package keeper

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// reapOrphans reaps the zombies that the keeper inherits as a subreaper: orphans of a restored tree in the host's pid
// namespace, and CRIU's leftover helpers. It skips the tree's root, which the watcher reaps, and young zombies, which
// os/exec may be about to reap. Age is the only criterion available, because CRIU itself is in the tree's cgroup during
// a restore.
func reapOrphans(ctx context.Context, root func() int) {
	sigchld := make(chan os.Signal, 1)
	signal.Notify(sigchld, unix.SIGCHLD)
	defer signal.Stop(sigchld)
	const old = 2 * time.Second
	seen := map[int]time.Time{}
	tick := time.NewTicker(old)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-sigchld:
		case <-tick.C:
		}
		zombies := map[int]time.Time{}
		for _, pid := range zombieChildren() {
			first, known := seen[pid]
			if !known {
				first = time.Now()
			}
			if known && time.Since(first) >= old && pid != root() {
				_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil)
				continue
			}
			zombies[pid] = first
		}
		seen = zombies
	}
}

// zombieChildren lists the keeper's dead children.
func zombieChildren() []int {
	return slices.DeleteFunc(proc.Children(proc.Self), func(pid int) bool {
		_, zombie, err := Birth(pid)
		return err != nil || !zombie
	})
}
