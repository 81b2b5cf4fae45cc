package criu

import (
	"context"
	"slices"
	"time"

	"drover/engine"
	"drover/engine/taskstate"
	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// The kernel has no way to put an event into an inotify queue, so a dump must find every queue empty.

// queue is an inotify descriptor of a process on this host.
type queue struct{ pid, fd int }

// emptyWithin is how long a restore point waits for a tree to read its events.
const emptyWithin = 20 * time.Millisecond

// findQueues lists the inotify queues of a running tree, which keeps the search out of the freeze. It leaves out a
// queue that drover's own reads may have filled, and that the tree does not empty: no dump would ever find it empty.
// For a restore point it leaves out every queue that the tree does not empty, because a point without the events is
// better than none.
func findQueues(ctx context.Context, t engine.Tree, point bool) (all []queue) {
	for d := range bpf.NotConnections(proc.Tree(t.Pid, t.Cgroup)...) {
		if d.Object() == "anon_inode:inotify" {
			all = append(all, queue{d.Pid, d.FD})
		}
	}
	unread := slices.DeleteFunc(slices.Clone(all), queue.empty)
	if point {
		ctx, cancel := context.WithTimeout(ctx, emptyWithin)
		defer cancel()
		for tick := time.Tick(time.Millisecond); len(unread) > 0 && ctx.Err() == nil; <-tick {
			unread = slices.DeleteFunc(unread, queue.empty)
		}
	}
	return slices.DeleteFunc(all, func(q queue) bool {
		return slices.Contains(unread, q) && (point || taskstate.SeesReads(q.pid, q.fd))
	})
}

func (q queue) empty() bool { return !taskstate.HasUnreadEvents(q.pid, q.fd) }

// noEventsWait fails if a queue of the frozen tree has events.
func noEventsWait(t engine.Tree, queues []queue) error {
	for _, q := range queues {
		if !q.empty() {
			return errs.New(errs.Failed, "dump pid %d: process %d has not read its inotify events, which would be lost: %w",
				t.Pid, proc.InnerPid(q.pid), engine.ErrMoment).WithNext("try again when it has read them")
		}
	}
	return nil
}
