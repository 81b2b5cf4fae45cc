package sim

import (
	"syscall"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
)

// This file is the simulated worker between one tree of a service and the next. Like the real one, it gathers facts, has
// restart.Next decide, and acts on the result, here on the model of systemd in manager.go. Unless its comment says
// otherwise, a function that returns a bool reports whether the worker has lived to its end.

func (p *place) listed() bool { return p.state != "" && p.state != gone && p.state != reserved }

// restartState completes the stored restart state with what the simulator keeps elsewhere.
func (h *host) restartState() restart.State {
	p := &h.place
	s := p.restart
	s.Tree, s.Policy, s.MovingOut = p.shown(), h.w.policy, p.role == migration.Source
	s.Rebooted, s.BootHandled = p.boot != h.boot, p.handledBoot == h.boot
	s.Manager, s.Managed, s.IsUnit, s.Service = "systemd", h.w.isUnit, h.w.isUnit, h.service
	return s
}

// apply passes an event to restart.Next, keeps the new state, and returns what to do.
func (h *host) apply(e restart.Event) restart.Action {
	p := &h.place
	s, do := restart.Next(h.restartState(), e)
	p.restart, h.service, p.handledBoot = s, s.Service, 0
	if s.HasEnded() {
		p.state, p.lost = exited, s.Tree == workload.Lost
	}
	if !s.Rebooted {
		p.boot = h.boot
	}
	if s.BootHandled {
		p.handledBoot = h.boot
	}
	return do
}

// describe adds what a service's status has beyond its state.
func (h *host) describe(st *workload.Status) {
	p := &h.place
	if st.Spec, st.Last = h.w.state.Workloads[name].Spec, p.restart.Last; p.state == exited {
		end := *p.restart.End
		end.Armed = h.restartState().Armed()
		st.End, st.Restartable, st.AsksToStart = &end, end.Armed, p.restart.AsksToStart
	}
}

// stamp returns a time that no other end has.
func (h *host) stamp() time.Time {
	h.w.ids++
	return h.clock().Add(time.Duration(h.w.ids))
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
	case p.restart.RestartOrdered && p.tree != nil && p.tree.alive && p.state == running:
		return func() { p.tree.alive, p.tree.signal = false, int(syscall.SIGKILL) }
	case h.service.RearmDue:
		return h.rearm
	case p.state != exited:
		return nil
	}
	s := h.restartState()
	// The schedule decides when a chore runs, so the delay before a restart counts as over. Package leasesim has the leases.
	switch _, do := restart.Next(s, restart.Tick{Now: s.End.At.Add(s.Delay), Leased: restart.Is(false)}); do {
	case restart.StartCommand:
		return h.startCommand
	case restart.PollManager:
		if _, do := restart.Next(s, restart.ManagerPolled{Now: h.clock(), Manager: *u.status()}); do != restart.Nothing {
			return h.pollManager
		}
	}
	return nil
}

// pollManager follows the tree that systemd has started, has systemd start one, or notes whether one is coming.
func (h *host) pollManager() {
	event := restart.ManagerPolled{Now: h.clock(), Manager: *h.unit.status()}
	switch h.apply(event) {
	case restart.AttachTree:
		h.attachNext()
	case restart.StartService:
		h.startUnit()
		event.Start = restart.Is[*restart.StartFailed](nil) // systemd reports no error if a drop-in's condition skips the start
		h.apply(event)
	}
}

// recordExit notes the end of the tree that the worker follows.
func (h *host) recordExit() {
	if p := &h.place; p.state == fenced {
		h.w.cover.turn(fencedDied)
		p.rests = true
	}
	if h.ended(false); h.service.StaysDown && h.service.Disarmed {
		h.unit.stop() // the manager may have started another tree before it was disarmed
	}
}

// ended has restart.Next find out why the tree has ended. inRollback is restart.TreeEnded.InRollback.
func (h *host) ended(inRollback bool) {
	w, p, t := h.w, &h.place, h.place.tree
	event := restart.TreeEnded{
		At: h.stamp(), Exit: restart.Exit{Known: true, Signal: t.signal}, Migrated: p.id != "", InRollback: inRollback,
		ShuttingDown: restart.Is(h.shutsDown), Enabled: restart.Is(true), Manager: restart.Is(h.unit.status()), StoppedWith: restart.Is(""),
	}
	if t.code != nil {
		event.Exit.Code = *t.code
	}
	if !t.filled {
		event.FillFailure = "its filler has died"
	}
	if h.apply(event) == restart.ExpirePin {
		h.unit.token, event.PinExpired = false, restart.Is(true)
		h.apply(event)
	}
	end := *p.restart.End
	if end.Cause == workload.HostDown {
		w.cover.turn(wentDown)
	}
	if end.Cause == workload.StoppedBy || !w.isUnit && (end.Cause == workload.Killed || end.Cause == workload.Finished && w.policy != workload.Always) {
		p.rests = true
	}
	if p.restart.InProbation && end.Restarting {
		w.cover.turn(endedInProbation)
	}
	w.say(h.name, "notes that the tree %s, armed: %t", &end, h.restartState().Armed())
}

// rearm is giveBackLocked.
func (h *host) rearm() {
	p, s, u := &h.place, &h.service, &h.unit
	if s.Pinned = s.Pinned && p.listed(); h.restartState().PinExpired() {
		s.RearmDue = false // no token may be written, so it stays disarmed
		return
	}
	if u.notice(); p.state == running && p.tree.alive {
		u.tree = p.tree
	}
	if s.Pinned {
		u.pinned, u.token = true, true
	}
	if !h.survives("rearms the unit") {
		return
	}
	u.enabled, u.disarmed, u.pinned = u.enabled || p.listed(), false, s.Pinned
	h.apply(restart.Rearmed{Policy: unitPolicy, StartRefused: u.refused})
	h.w.say(h.name, "rearms the unit")
	h.w.checkCopies()
}

func (h *host) disarm(ends bool) bool {
	if !h.w.isUnit {
		return true
	}
	s := &h.service
	if s.Disarmed, s.RearmDue, s.StaysDown = true, false, ends; !h.survives("disarms the unit") {
		return false
	}
	h.disarmUnit()
	return true
}

// pin keeps boots from starting the unit. It comes before each restore point.
func (h *host) pin() bool {
	if !h.w.isUnit || h.service.Pinned && h.unit.pinned {
		return true
	}
	if h.unit.pinned, h.unit.token = true, true; !h.survives("notes the pin") {
		return false
	}
	h.service.Pinned = true
	return true
}

// next is Record.Next.
func (h *host) next(t *tree) {
	p := &h.place
	*p = place{state: running, epoch: p.epoch, boot: h.boot, keeper: true, tree: t, restart: restart.State{Last: p.restart.End}}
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

// reconcileService is what a worker that starts does about a service.
func (h *host) reconcileService() {
	p, u := &h.place, &h.unit
	if !p.listed() {
		return
	}
	switch h.apply(restart.ServiceInspected{HasPin: u.pinned, HasDropIn: u.disarmed}) {
	case restart.Disarm:
		h.disarmUnit()
	case restart.DisarmAndStop:
		h.disarmUnit()
		u.stop()
	}
	switch {
	case p.state == exited:
	case p.boot != h.boot:
		p.rests = p.rests || p.state == fenced
		h.apply(restart.LostInReboot{Now: h.stamp()})
	default:
		h.apply(restart.WorkerRestarted{TreeLives: p.tree != nil && p.tree.alive}) // chore does FinishRestart
	}
	if h.restartState().AwaitsBootDecision() {
		h.apply(restart.HostBooted{Now: h.stamp(), Enabled: true})
	}
}

// retire keeps the host from starting a workload whose tree has ended. reason is for restart.State.StopReason.
func (h *host) retire(reason string) bool {
	do := h.apply(restart.Retired{Reason: reason})
	if do == restart.Nothing {
		return true
	}
	if h.place.rests = true; do == restart.DisarmAndStop {
		if !h.disarm(false) {
			return false
		}
		h.unit.stop()
		h.service.StaysDown = true
	}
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
	case h.restartState().Armed():
		h.w.cover.turn(ceded)
	}
	return h.retire(restart.Relinquished)
}

// outlived is what Outlived does beyond fencing the tree that the worker follows.
func (h *host) outlived() bool {
	if h.place.state == exited {
		if h.restartState().Armed() {
			h.w.cover.turn(formerDisarmed)
		}
		return h.retire(restart.Relinquished)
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
		h.apply(restart.StopOrdered{Now: h.stamp()})
		h.retire(restart.ByOrder)
	case running, fenced:
		if p.restart.StopReason, p.restart.RestartOrdered, p.rests = restart.ByOrder, false, true; h.disarm(true) && p.tree.alive {
			p.tree.alive, p.tree.signal = false, int(syscall.SIGTERM)
		}
	}
}

// restart is Restart. A command may outlast the signal for a while.
func (h *host) restart() {
	switch p := &h.place; {
	case p.state != running:
	case !h.w.isUnit:
		if p.restart.StopReason, p.restart.RestartOrdered = restart.ByOrder, true; h.w.draw(2) == 0 && p.tree.alive {
			p.tree.alive, p.tree.signal = false, int(syscall.SIGTERM)
		}
	case !h.service.Disarmed && !h.shutsDown:
		h.unit.stop()
		h.startUnit()
	}
}

// startAgain is StartAgain. It reports whether the host has taken the order.
func (h *host) startAgain(epoch migration.Epoch) bool {
	p := &h.place
	if epoch < p.epoch || p.state != running && p.state != exited {
		return false
	}
	if was := p.epoch; was == epoch || p.state == running {
		p.epoch = epoch
		return true
	}
	p.epoch, p.id, p.role, p.rests = epoch, "", "", false
	if h.apply(restart.StartOrdered{}) == restart.StartCommand {
		h.startCommand()
	}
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
	h.service = restart.Service{Disarmed: true, MovingIn: true, WasArmed: !h.service.Disarmed && !h.unit.disarmed, Pinned: protected}
	h.disarmUnit()
	return true
}

// prepareRestore is what Restore does before it touches the files. It reports whether it goes on.
func (h *host) prepareRestore() bool {
	return !h.unit.busy() && (h.place.state != exited || h.retire(restart.Relinquished))
}

// restored has the unit take over the tree that was restored.
func (h *host) restored() {
	h.expect()
	h.service.MovingIn, h.service.WasArmed = false, false
	h.service.RequestRearm()
	h.writes()
}
