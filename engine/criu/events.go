package criu

import (
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/internal/proc"
	"drover/internal/errs"
)

// The kernel has no way to put an event into an inotify queue, so a dump must find every queue empty.

// queue is an inotify descriptor of a process on this host.
type queue struct{ pid, fd int }

// findQueues lists those of a running tree, which keeps the search out of the freeze.
func findQueues(t engine.Tree) (all []queue) {
	eachDescriptor(t, func(pid, fd int, target string) {
		if target == "anon_inode:inotify" {
			all = append(all, queue{pid, fd})
		}
	})
	return all
}

// noEventsWait fails if a queue of the frozen tree has events.
func noEventsWait(t engine.Tree, queues []queue) error {
	for _, q := range queues {
		waiting := 0
		_ = withCopy(q.pid, q.fd, func(fd int) (err error) { // it may have been closed since
			waiting, err = unix.IoctlGetInt(fd, unix.TIOCINQ)
			return err
		})
		if waiting > 0 {
			return errs.New(errs.Failed, "dump pid %d: process %d has not read its inotify events, which would be lost: %w",
				t.Pid, proc.InnerPid(q.pid), engine.ErrMoment).WithNext("try again when it has read them")
		}
	}
	return nil
}
