package sysv

import (
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/linux/thread"
)

// In calls f on a thread of its own in the IPC namespace of a process.
func In(pid int, f func() error) error {
	ns, err := os.Open(proc.Path(pid, "ns/ipc"))
	if err != nil {
		return err
	}
	defer ns.Close()
	return thread.Doomed(func() error { return unix.Setns(int(ns.Fd()), unix.CLONE_NEWIPC) }, f)
}

// Undo describes a tree's use of SEM_UNDO, as far as another process can see it. The kernel does not show the pending
// adjustments, only whether a process has an undo list. A process gets the list when it first uses SEM_UNDO, but also
// when it first creates a thread.
type Undo struct {
	Users []int // the processes that have a list, if there is a semaphore set
	// Certain lists the single-threaded processes that have an undo list, and so must have used SEM_UNDO. The tree's root
	// is left out: it may have got its list from a multi-threaded launcher, and nobody needs a semaphore after the root
	// has exited.
	Certain []int
	// Holder is one of Certain that has made the last operation on a semaphore which is 0: it has most likely taken a lock
	// with SEM_UNDO. It is 0 if there is none.
	Holder int
	Held   Object // the set that contains Holder's semaphore
}

// UndoOf inspects the processes of a tree for the use of SEM_UNDO. pids begins with the root. Call it inside In, whose
// thread has no undo list: the processes are compared with that thread.
func UndoOf(pids []int) (u Undo, err error) {
	sets, err := Objects(Semaphores)
	if err != nil || len(sets) == 0 {
		return u, err
	}
	for _, pid := range pids {
		if order, _ := proc.Compare(unix.Gettid(), pid, proc.UndoList); order == 0 {
			continue
		}
		u.Users = append(u.Users, pid)
		if p, err := proc.Stat(pid); err == nil && p.Threads == 1 && pid != pids[0] {
			u.Certain = append(u.Certain, pid)
		}
	}
	for _, set := range sets {
		for n := 0; n < set.size && set.Used && len(u.Certain) > 0; n++ {
			last, _, e := unix.Syscall6(unix.SYS_SEMCTL, uintptr(set.ID), uintptr(n), getPid, 0, 0, 0)
			if e != 0 || !slices.Contains(u.Certain, int(last)) {
				continue
			}
			if value, _, e := unix.Syscall6(unix.SYS_SEMCTL, uintptr(set.ID), uintptr(n), getValue, 0, 0, 0); e == 0 && value == 0 {
				u.Holder, u.Held = int(last), set
				return u, nil
			}
		}
	}
	return u, nil
}
