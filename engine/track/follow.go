package track

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/internal/proc"
	"drover/engine/track/inject"
)

// maxListings limits how often a round lists the tree to find processes forked while it attached to others.
const maxListings = 5

// follow attaches to new processes, drops those that exited and returns the current pids.
func (w *wpTracker) follow(ctx context.Context, st *RoundStats) (pids []int, err error) {
	for pid, why := range w.refused {
		if errors.Is(why, inject.ErrStuck) || errors.Is(why, inject.ErrTaken) { // temporary; try again
			delete(w.refused, pid)
		}
	}
	for range maxListings {
		pids = proc.OfTree(w.tree)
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

// attach starts to watch a process. A zombie, or a vfork child before its execve, has no memory of its own and counts
// as gone.
func (w *wpTracker) attach(ctx context.Context, pid int, st *RoundStats) (err error) {
	if lacksOwnMemory(pid) {
		return unix.ESRCH
	}
	if w.injector == nil {
		if w.injector, err = w.start(); err != nil {
			return err
		}
	}
	defer func() {
		if errors.Is(err, inject.ErrEnded) {
			w.closeInjector()
		}
	}()
	one, err := attach(ctx, w.injector, pid, func(pid int) bool { return slices.Contains(proc.OfTree(w.tree), pid) })
	if err != nil {
		return err
	}
	st.Stopped = max(st.Stopped, one.uffd.Stopped)
	for _, other := range w.watched {
		if inject.Stray(pid, other.uffd) {
			if err := w.injector.CloseStray(ctx, pid, one.pidfd, other.uffd); err != nil {
				one.close()
				return err
			}
		}
	}
	w.watched[pid] = one
	return nil
}

// lacksOwnMemory reports whether a process shares its parent's address space or has none.
func lacksOwnMemory(pid int) bool {
	parent := 0
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return true
	}
	none := true
	for line := range strings.Lines(string(b)) {
		key, value, _ := strings.Cut(line, ":")
		switch key {
		case "PPid":
			parent, _ = strconv.Atoi(strings.TrimSpace(value))
		case "VmSize": // zombies and threads of the kernel do not have the line
			none = false
		}
	}
	if none || parent == 0 {
		return none
	}
	const kcmpMemory = 1 // KCMP_VM of kcmp(2)
	order, _, e := unix.Syscall6(unix.SYS_KCMP, uintptr(pid), uintptr(parent), kcmpMemory, 0, 0, 0)
	return e == 0 && order == 0
}
