package keeper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/worker/tree/cgroup"
)

// KillOrphanedCRIU kills CRIU processes whose tree and keeper are gone. If its keeper is killed while a restored tree
// is being released, CRIU waits forever for dead tasks. An orphan is recognised by having one of the image directories
// open; "" entries are ignored. A CRIU that belongs to a living keeper is spared, even in the same directory.
func KillOrphanedCRIU(images ...string) (failed error) {
	pids, err := keepersPids()
	if err != nil {
		return errs.New(errs.Unavailable, "look for stray processes that use %s: %w", images, err)
	}
	for _, dir := range images {
		if dir != "" {
			failed = errors.Join(failed, endHolders(pids, dir))
		}
	}
	return failed
}

// KillTree kills a tree and returns when it has ended. An orphaned CRIU may trace its tasks without reaping them, and
// the init of a pid namespace does not end before they are reaped. So if the tree lingers, the orphans that use these
// image directories are killed too.
func KillTree(ctx context.Context, tree cgroup.Group, images ...string) error {
	if ended, err := killBriefly(ctx, tree); ended || err != nil {
		return err
	}
	return errors.Join(KillOrphanedCRIU(images...), tree.Kill(ctx))
}

// killBriefly kills a tree and waits at most a second for it to exit. The tree runs no more user code either way.
func killBriefly(ctx context.Context, tree cgroup.Group) (ended bool, err error) {
	briefly, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err = tree.Kill(briefly); errors.Is(err, context.DeadlineExceeded) {
		return false, ctx.Err()
	}
	return err == nil, err
}

// killTimeout is how long a killed process may take to end.
const killTimeout = 5 * time.Second

// endHolders kills those pids that have dir open and belong to no keeper. A missing dir is not an error.
func endHolders(pids []int, dir string) (failed error) {
	want, err := os.Stat(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	kept := ofKeepers(pids)
	for _, pid := range pids {
		if kept[pid] {
			continue
		}
		fd, err := unix.PidfdOpen(pid, 0) // open first, so that the process checked is the one killed
		if err != nil {
			continue // it has ended
		}
		if hasOpen(pid, want) {
			failed = errors.Join(failed, killAndWait(fd, pid))
		}
		unix.Close(fd)
	}
	return failed
}

// ofKeepers returns those pids that are keepers running CRIU, those CRIUs, and their descendants. It relies on a keeper
// starting CRIU in a new session.
func ofKeepers(pids []int) map[int]bool {
	kept := map[int]bool{}
	for _, pid := range pids {
		p, err := proc.Stat(pid)
		if err != nil {
			continue // it has ended
		}
		if leader, err := proc.Stat(p.Session); err == nil && slices.Contains(pids, leader.Parent) {
			kept[pid], kept[leader.Parent] = true, true
		}
	}
	return kept
}

// hasOpen reports whether the process has the file open.
func hasOpen(pid int, want os.FileInfo) bool {
	for d := range proc.Descriptors(pid) {
		if is, err := os.Stat(d.Path()); err == nil && os.SameFile(is, want) {
			return true
		}
	}
	return false
}

func killAndWait(fd, pid int) error {
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil && err != unix.ESRCH {
		return fmt.Errorf("kill process %d: %w", pid, err)
	}
	for until := time.Now().Add(killTimeout); ; {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(max(0, time.Until(until).Milliseconds()))) // negative would block forever
		switch {
		case n > 0:
			return nil
		case err != unix.EINTR:
			return errs.New(errs.Timeout, "process %d was killed %s ago and has not ended", pid, killTimeout)
		}
	}
}
