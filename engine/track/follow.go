package track

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// maxListings limits how often a round lists the tree to find processes forked while it attached to others.
const maxListings = 5

// follow attaches to new processes, drops those that exited and returns the current pids.
func (w *exactTracker) follow(ctx context.Context, st *RoundStats) (pids []int, err error) {
	for pid, why := range w.refused {
		if w.method.temporary(why) {
			delete(w.refused, pid)
		}
	}
	for range maxListings {
		pids = w.members()
		came := false
		for _, pid := range pids {
			if w.watched[pid] != nil || w.refused[pid] != nil {
				continue
			}
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			err := w.attach(ctx, pid, st)
			came = came || err == nil
			if err != nil && ctx.Err() == nil && !gone(err) {
				w.fallBackToHash(pid, err)
			}
		}
		if !came {
			break
		}
	}
	for pid := range w.watched {
		if !slices.Contains(pids, pid) {
			w.drop(pid)
		}
	}
	for pid := range w.refused {
		if !slices.Contains(pids, pid) {
			delete(w.refused, pid)
		}
	}
	return pids, nil
}

// members lists the tree's processes in its root's pid namespace. No other can be dumped, and the inner pid of one, which
// names its pages, may be that of a member.
func (w *exactTracker) members() []int {
	own := proc.Namespace(w.tree.Pid, "pid")
	return slices.DeleteFunc(proc.Tree(w.tree.Pid, w.tree.Cgroup), func(pid int) bool {
		ns := proc.Namespace(pid, "pid")
		return own != "" && ns != "" && ns != own
	})
}

// attach starts to watch a process. A zombie, or a vfork child before its execve, has no memory of its own and counts
// as gone.
func (w *exactTracker) attach(ctx context.Context, pid int, st *RoundStats) error {
	if lacksOwnMemory(pid) {
		return unix.ESRCH
	}
	one, err := w.method.attach(ctx, pid, func(pid int) bool { return slices.Contains(proc.Tree(w.tree.Pid, w.tree.Cgroup), pid) }, st)
	if err == nil {
		w.watched[pid] = one
	}
	return err
}

// lacksOwnMemory reports whether a process shares its parent's address space or has none.
func lacksOwnMemory(pid int) bool {
	status := proc.Status(pid)
	if status.Value("VmSize") == "" { // zombies and threads of the kernel do not have the line
		return true
	}
	parent := status.Int("PPid")
	return parent != 0 && proc.SharesMemory(pid, parent)
}
