package criu

import (
	"fmt"

	"drover/engine"
	"drover/internal/calls"
	"drover/internal/freezer"
	"drover/internal/proc"
)

// CRIU leaves the system calls that it has interrupted in a wrong state (see package calls), which only a tracer can put
// right. So a tree's cgroup is frozen whenever CRIU lets it go, and an injector takes it over from there.

// holdForHandover freezes the tree, which CRIU has stopped and is about to let go. Call it only while CRIU waits.
func (d *dump) holdForHandover() error {
	if !d.handsOver.Load() {
		return nil
	}
	d.held.Store(true)
	return setFrozen(d.tree.Cgroup, true)
}

// interceptDetach makes a stand-in freeze the tree when CRIU detaches from it. A CRIU that fails does so without notice.
func (d *dump) interceptDetach(s *standIn) {
	if d.engine.resumer == nil || d.tree.Cgroup == "" {
		return
	}
	if s.root = d.tree.Pid; d.insidePids {
		s.root = proc.InnerPid(d.tree.Pid)
	}
	s.detaches = func() {
		if !d.held.Load() {
			_ = d.holdForHandover() // the tree runs on at any rate
		}
	}
}

// thaw lets the tree run that CRIU has let go.
func (d *dump) thaw() error {
	defer d.freeze.Close()
	r := calls.Resumption{Cgroup: d.tree.Cgroup}
	if d.handsOver.Load() {
		r.Pids = proc.Tree(d.tree.Pid, d.tree.Cgroup)
	}
	if err := d.freeze.Thaw(r); err != nil {
		return fmt.Errorf("thaw cgroup: %w", err)
	}
	return nil
}

// Undo is like the function Undo, and also lets the system calls go on that the dump has interrupted.
func (e *Engine) Undo(t engine.Tree, images string) error {
	return undo(t, images, func() error {
		if !freezer.Frozen(t.Cgroup) {
			return setFrozen(t.Cgroup, false)
		}
		freeze := e.resumer.Late()
		defer freeze.Close()
		r := calls.Resumption{Cgroup: t.Cgroup, Pids: proc.Tree(t.Pid, t.Cgroup)}
		r.Waits, _ = readWaits(images, t.Pid, stoppedThreads(r.Pids)) // the dump may not have come so far
		return freeze.Thaw(r)
	})
}
