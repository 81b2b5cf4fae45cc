package criu

import (
	"context"

	"drover/internal/linux/calls"
	"drover/internal/linux/proc"
)

// A program that faults all the time would have a signal pending in every attempt to dump it (see signals.go). After
// the first, its faulted threads are taken to the start of their handlers before CRIU comes.

// checkSignals calls noSignalInterferes, and notes a tree that fails.
func (d *dump) checkSignals() error {
	err := d.noSignalInterferes()
	if err != nil {
		d.engine.restless.Store(d.tree, true)
		d.engine.faulting.Store(d.tree, true)
	}
	return err
}

// enterHandlers lets the threads of a noted tree take the signals of their faults. The tree is frozen, and stays so.
func (d *dump) enterHandlers() {
	injector := d.handover.Injector()
	if _, noted := d.engine.faulting.Load(d.tree); !noted || injector == nil {
		return
	}
	r := calls.Resumption{Cgroup: d.tree.Cgroup, Pids: proc.Tree(d.tree.Pid, d.tree.Cgroup)}
	for _, t := range stoppedThreads(r.Pids) {
		if interferingSignals(proc.ThreadStatus(t.pid, t.tid))&faultSignals != 0 {
			r.Faulted = append(r.Faulted, t.tid)
		}
	}
	if r.Faulted == nil {
		return
	}
	if err := injector.Resume(context.Background(), r); err != nil { // checkSignals then finds them
		d.engine.log.Debug("threads could not enter the handlers of their faults", "pid", d.tree.Pid, "error", err)
	}
}
