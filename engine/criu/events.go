package criu

import (
	"drover/engine"
	"drover/engine/internal/proc"
	"drover/internal/errs"
	"drover/internal/watches"
)

// The kernel has no way to put an event into an inotify queue, so a dump must find every queue empty.

// queue is an inotify descriptor of a process on this host.
type queue struct{ pid, fd int }

// findQueues lists those of a running tree, which keeps the search out of the freeze. It leaves out a queue that drover's
// own reads may have filled, and that the tree does not empty: no dump would ever find it empty.
func findQueues(t engine.Tree) (all []queue) {
	eachDescriptor(t, func(pid, fd int, target string) {
		if target == "anon_inode:inotify" && !(watches.Unread(pid, fd) && watches.SeesReads(pid, fd)) {
			all = append(all, queue{pid, fd})
		}
	})
	return all
}

// noEventsWait fails if a queue of the frozen tree has events.
func noEventsWait(t engine.Tree, queues []queue) error {
	for _, q := range queues {
		if watches.Unread(q.pid, q.fd) {
			return errs.New(errs.Failed, "dump pid %d: process %d has not read its inotify events, which would be lost: %w",
				t.Pid, proc.InnerPid(q.pid), engine.ErrMoment).WithNext("try again when it has read them")
		}
	}
	return nil
}
