package keeper

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/freezer"
	"drover/worker/jobs"
	"drover/worker/leases"
)

// enforceLease freezes the tree when its lease ends, if it has one, until ctx is done. It takes none of the keeper's
// locks.
func (k *keeper) enforceLease(ctx context.Context) {
	for failing := false; ctx.Err() == nil; freezer.Await(k.config.Cgroup) {
		err := freezer.Enforce(k.config.Cgroup)
		if err != nil && !failing {
			k.log.Error("the tree's lease cannot be enforced", "error", err)
		}
		failing = err != nil
	}
}

// watchdogFD is the descriptor on which the guard gets the watchdog. The preceding descriptor is its lock.
const watchdogFD = 4

// StartGuard starts `drover keeper guard` beside the keepers, for leases.Config.
func StartGuard(dir string, lock, watchdog *os.File) error {
	cmd := exec.Command("/proc/self/exe", "keeper", "guard", dir, strconv.FormatBool(watchdog != nil))
	cmd.ExtraFiles = []*os.File{lock, watchdog}
	return StartBeside(cmd)
}

// shutWithin bounds one attempt to switch a workload's jobs off.
const shutWithin = 5 * time.Second

// guardLeases runs `drover keeper guard`. SIGTERM switches the watchdog off, so that a shutdown is not cut short.
func guardLeases(dir string, hasWatchdog bool) int {
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	runtime.LockOSThread()
	_ = unix.Setpriority(unix.PRIO_PROCESS, 0, -20) // optional: avoids delays on a busy host
	var watchdog *os.File
	if hasWatchdog {
		watchdog = os.NewFile(watchdogFD, "watchdog")
		_ = unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT) // optional too
	}
	go leases.OnEnd(ctx, dir, func(workload string) error { // the worker may be down; systemd must not delay Guard
		ctx, cancel := context.WithTimeout(ctx, shutWithin)
		defer cancel()
		return jobs.Gate(workload).Shut(ctx)
	})
	leases.Guard(ctx, dir, watchdog)
	return 0
}
