package sim

import (
	"syscall"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// This file is what worker/internal/workloads does between one tree of a service and the next. A function has the name that it
// has there, and one that returns a bool reports whether the worker has lived to its end.

// between is records.Between.
type between struct {
	end, last *workload.End
	stopping  bool
	again     bool
	probation bool
	startDue  bool
	asks      bool
	settled   int

	rests bool // the observer's: somebody has ended it on purpose, or its policy has
}

// service is records.Service. It stays when the workload leaves.
type service struct{ disarmed, returns, ends, arrives, isNew, pinned bool }

func (s *service) markReturn() { s.returns, s.ends = s.disarmed || s.pinned, false }

func (s *service) departs() {
	if s.arrives && s.isNew {
		s.markReturn()
	}
	s.arrives, s.isNew = false, false
}

func (p *place) listed() bool { return p.state != "" && p.state != gone && p.state != reserved }

// standing is Record.Standing.
func (h *host) standing() workload.Standing {
	p, s := &h.place, h.service
	return workload.Standing{
		State: p.shown(), End: p.end, Policy: h.w.policy, SameBoot: p.boot == h.boot, Stopping: p.stopping, Again: p.again, Source: p.role == migration.Source,
		Service: h.w.isUnit, Pinned: s.pinned, Disarmed: s.disarmed, Returns: s.returns, Ends: s.ends, Arrives: s.arrives,
	}
}

// describe adds what a service's status has beyond its state.
func (h *host) describe(st *workload.Status) {
	p := &h.place
	if st.Spec, st.Last = h.w.state.Workloads[name].Spec, p.last; p.state == exited {
		end := *p.end
		end.Armed = h.standing().Armed()
		st.End, st.Restartable, st.AsksToStart = &end, end.Armed, p.asks
	}
}

// stamp returns a time that no other end has.
func (h *host) stamp() time.Time {
	h.w.ids++
	return h.clock().Add(time.Duration(h.w.ids))
}

// setRestarting changes a copy of the end, because statuses share it.
func (p *place) setRestarting(to bool) {
	end := *p.end
	end.Restarting, p.end = to, &end
}

// survives lets the worker die between two steps.
func (h *host) survives(what string) bool {
	if !h.w.chance(4 * h.w.faults) {
		return true
	}
	h.w.cover.turn(diedHalfway)
	h.w.say(h.name, "the worker dies before it %s", what)
	h.workerDies()
	return false
}

// chore returns what the worker would do in the background now, or nil.
func (h *host) chore() func() {
	p, u := &h.place, &h.unit
	switch {
	case (p.state == running || p.state == fenced) && !p.tree.alive:
		return h.recordExit
	case p.again && p.tree != nil && p.tree.alive && p.state == running:
		return func() { p.tree.alive, p.tree.signal = false, int(syscall.SIGKILL) }
	case h.service.returns:
		return h.rearm
	case p.state != exited || !h.standing().Armed():
	case !h.w.isUnit:
		if !p.probation {
			return h.startCommand
		}
	case h.service.disarmed:
	case u.busy() && u.tree != nil:
		return h.attachNext
	case p.startDue:
		return func() { p.startDue = false; h.startUnit() }
	case p.end.Restarting != u.scheduled && !h.shutsDown:
		return func() { p.setRestarting(u.scheduled) }
	}
	return nil
}

func (h *host) recordExit() {
	p, s := &h.place, &h.service
	if p.state == fenced {
		h.w.cover.turn(fencedDied)
		p.stopping, p.again, p.rests, s.ends = true, false, true, true
	}
	if s.ends {
		h.unit.stop() // the manager may have started another before it was disarmed
	}
	if h.ended(); !s.ends && !s.arrives {
		s.markReturn()
	}
}

func (h *host) ended() {
	w, p, t := h.w, &h.place, h.place.tree
	code := 0
	if t.code != nil {
		code = *t.code
	}
	end := workload.OwnEnd(h.stamp(), code, t.signal)
	p.state, p.end = exited, &end
	switch {
	case p.again:
		end = workload.End{Cause: workload.Restarted, At: end.At}
	case p.stopping:
		end = workload.End{Cause: workload.StoppedBy, At: end.At}
	case h.shutsDown:
		w.cover.turn(wentDown)
		end = workload.End{Cause: workload.HostDown, At: end.At, Restarting: true}
		p.lost, h.unit.token = true, false
	case t.signal == int(syscall.SIGTERM):
		end = workload.End{Cause: workload.StoppedBy, At: end.At, By: "systemd"}
	case t.signal == int(syscall.SIGKILL) && !t.filled:
		end.Cause = workload.Killed
	}
	if !p.lost {
		end.Restarting = h.unit.busy() || !w.isUnit && h.standing().Armed()
	}
	if end.Cause == workload.StoppedBy || !w.isUnit && (end.Cause == workload.Killed || end.Cause == workload.Finished && w.policy != workload.Always) {
		p.rests = true
	}
	if p.probation && end.Restarting {
		w.cover.turn(endedInProbation)
	}
	w.say(h.name, "notes that the tree %s, armed: %t", &end, h.standing().Armed())
}

// rearm is giveBackLocked.
func (h *host) rearm() {
	p, s, u := &h.place, &h.service, &h.unit
	if s.pinned = s.pinned && p.listed(); s.pinned && (p.boot != h.boot || p.lost) {
		s.returns = false // no token may be written, so it stays disarmed
		return
	}
	if u.notice(); p.state == running && p.tree.alive {
		u.tree = p.tree
	}
	if s.pinned {
		u.pinned, u.token = true, true
	}
	if !h.survives("rearms the unit") {
		return
	}
	u.enabled, u.disarmed, u.pinned = u.enabled || p.listed(), false, s.pinned
	if s.disarmed && p.state == exited && (u.refused || !p.lost && p.end.Cause != workload.StoppedBy) {
		p.startDue = true
	}
	*s = service{pinned: s.pinned}
	h.w.say(h.name, "rearms the unit")
	h.w.checkCopies()
}

func (h *host) disarm(ends bool) bool {
	if !h.w.isUnit {
		return true
	}
	s := &h.service
	if s.disarmed, s.returns, s.ends = true, false, ends; !h.survives("disarms the unit") {
		return false
	}
	h.disarmUnit()
	return true
}

// pin keeps boots from starting the unit. It comes before each restore point.
func (h *host) pin() bool {
	if !h.w.isUnit || h.service.pinned && h.unit.pinned {
		return true
	}
	if h.unit.pinned, h.unit.token = true, true; !h.survives("notes the pin") {
		return false
	}
	h.service.pinned = true
	return true
}

// next is Record.Next.
func (h *host) next(t *tree) {
	p := &h.place
	*p = place{state: running, epoch: p.epoch, boot: h.boot, keeper: true, tree: t, between: between{last: p.end}}
}

func (h *host) attachNext() {
	h.w.cover.turn(followed)
	h.w.say(h.name, "follows the new tree")
	h.next(h.unit.tree)
}

func (h *host) startCommand() {
	h.w.cover.turn(commandRestarted)
	h.w.say(h.name, "starts the command")
	h.next(h.newTree())
	h.w.checkCopies()
}

// reconcileService is the part of reconcile that is about services. It comes before the tree is marked as lost.
func (h *host) reconcileService() {
	p, s := &h.place, &h.service
	if !s.disarmed && !s.returns && p.listed() {
		s.pinned = h.unit.pinned
	}
	if s.disarmed && !s.returns {
		if h.disarmUnit(); p.state == exited {
			h.unit.stop()
		}
	}
	switch {
	case !p.listed() || p.state == exited:
	case p.boot != h.boot:
		if p.state != fenced && p.role != migration.Source && !s.ends && !s.arrives {
			s.markReturn()
		}
		if p.again {
			p.stopping, p.again = false, false
		}
		if s.returns = s.returns && !s.pinned; p.state == fenced {
			p.stopping, p.again, p.rests = true, false, true
		}
		p.end = &workload.End{Cause: workload.HostDown, At: h.stamp()}
	case p.state == running && p.tree.alive && (s.disarmed && !s.arrives || p.stopping):
		p.stopping, p.again = false, false
		s.markReturn()
	}
}

func (h *host) settleBoot() {
	p := &h.place
	if p.state != exited || p.boot == h.boot || p.settled == h.boot {
		return
	}
	p.settled = h.boot
	starts := h.standing().StartsAfterBoot(true)
	if p.setRestarting(starts); !starts {
		return
	}
	if !p.lost {
		p.lost, p.end = true, &workload.End{Cause: workload.HostDown, At: h.stamp(), Restarting: true}
	}
	p.startDue = h.standing().Armed()
	p.asks = !p.startDue
}

func (h *host) retire() bool {
	p, s := &h.place, &h.service
	if p.stopping && !p.again && (!h.w.isUnit || s.disarmed && s.ends) {
		return true
	}
	p.setRestarting(false)
	p.between = between{end: p.end, last: p.last, stopping: true, settled: p.settled, rests: true}
	if !h.disarm(false) {
		return false
	}
	h.unit.stop()
	s.ends = true
	h.w.say(h.name, "gives the workload up")
	return true
}

// cede reports whether the host has promised not to start the workload.
func (h *host) cede() bool {
	switch p := &h.place; {
	case p.state == running, p.state == exited && h.unit.busy():
		h.w.cover.turn(cedeRefused)
		return false
	case p.state != exited:
		return true
	case h.standing().Armed():
		h.w.cover.turn(ceded)
	}
	return h.retire()
}

// outlived is what Outlived does beyond fencing the tree that the worker follows.
func (h *host) outlived() bool {
	if h.place.state == exited {
		if h.standing().Armed() {
			h.w.cover.turn(formerDisarmed)
		}
		return h.retire()
	}
	if h.unit.notice(); h.unit.tree != nil { // it is in the same cgroup
		h.unit.tree.frozen = true
	}
	return h.place.state != fenced || h.disarm(false)
}

// stop is Stop.
func (h *host) stop() {
	switch p := &h.place; p.state {
	case exited:
		h.retire()
	case running, fenced:
		if p.stopping, p.again, p.rests = true, false, true; h.disarm(true) && p.tree.alive {
			p.tree.alive, p.tree.signal = false, int(syscall.SIGTERM)
		}
	}
}

// restart is Restart. A command may outlast the signal for a while.
func (h *host) restart() {
	switch p := &h.place; {
	case p.state != running:
	case !h.w.isUnit:
		if p.stopping, p.again = true, true; h.w.draw(2) == 0 && p.tree.alive {
			p.tree.alive, p.tree.signal = false, int(syscall.SIGTERM)
		}
	case !h.service.disarmed && !h.shutsDown:
		h.unit.stop()
		h.startUnit()
	}
}

// startAgain is StartAgain. It reports whether the host has taken the order.
func (h *host) startAgain(epoch migration.Epoch) bool {
	p, s := &h.place, &h.service
	if epoch < p.epoch || p.state != running && p.state != exited {
		return false
	}
	if was := p.epoch; was == epoch || p.state == running {
		p.epoch = epoch
		return true
	}
	p.epoch, p.id, p.role, p.between = epoch, "", "", between{end: p.end, last: p.last}
	if !h.w.isUnit {
		h.startCommand()
		return true
	}
	p.setRestarting(true)
	p.lost, p.boot, p.startDue, s.arrives, s.isNew = false, h.boot, true, false, false
	s.markReturn()
	return true
}

// expect is ExpectService and the disarming that follows. It reports whether a tree may come.
func (h *host) expect() bool {
	if !h.w.isUnit {
		return true
	}
	if h.unit.busy() {
		return false
	}
	protected := h.w.state.Workloads[name].Protection != nil
	h.service = service{disarmed: true, arrives: true, isNew: !h.service.disarmed && !h.unit.disarmed, pinned: protected}
	h.disarmUnit()
	return true
}

// prepareRestore is what Restore does before it touches the files. It reports whether it goes on.
func (h *host) prepareRestore() bool {
	return !h.unit.busy() && (h.place.state != exited || h.retire())
}

// restored has the unit take over the tree that was restored.
func (h *host) restored() {
	h.expect()
	h.service.arrives, h.service.isNew = false, false
	h.service.markReturn()
	h.writes()
}

// keepTree is the reservation's Keep.
func (h *host) keepTree() {
	s := &h.service
	if s.arrives && !s.ends {
		s.markReturn()
	}
	s.arrives, s.isNew, h.place.probation = false, false, false
}

// resign is Resign.
func (h *host) resign(epoch migration.Epoch) {
	if h.place.epoch = max(h.place.epoch, epoch); !h.service.pinned && !h.place.stopping {
		h.service.markReturn()
	}
}
