package criu

import (
	"context"

	"drover/engine/calls"
	"drover/internal/linux/proc"
)

// A program that faults all the time, such as a JVM, would have a signal pending in every attempt to dump it (see
// signals.go). After one failed attempt, each thread with a pending fault is advanced to the start of its signal
// handler before CRIU attaches.

// checkSignals calls noSignalInterferes. If that fails, it marks the tree for enterHandlers in later dumps.
func (d *dump) checkSignals() error {
	err := d.noSignalInterferes()
	if err != nil {
		d.engine.churning.Store(d.tree, true)
		d.engine.faulting.Store(d.tree, true)
	}
	return err
}

// enterHandlers delivers the pending fault signals of a tree that checkSignals has marked. The tree is frozen, and
// stays so. It reports whether there were any.
func (d *dump) enterHandlers() bool {
	injector := d.handover.Injector()
	if _, noted := d.engine.faulting.Load(d.tree); !noted || injector == nil {
		return false
	}
	r := calls.Resumption{Cgroup: d.tree.Cgroup, Pids: proc.Tree(d.tree.Pid, d.tree.Cgroup)}
	for _, t := range stoppedThreads(r.Pids) {
		if interferingSignals(proc.ThreadStatus(t.pid, t.tid))&faultSignals != 0 {
			r.Faulted = append(r.Faulted, t.tid)
		}
	}
	if r.Faulted == nil {
		return false
	}
	if err := injector.Resume(context.Background(), r); err != nil { // checkSignals then finds them
		d.engine.log.Debug("threads could not enter the handlers of their faults", "pid", d.tree.Pid, "error", err)
	}
	return true
}
