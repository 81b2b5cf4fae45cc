package sim

import (
	"syscall"

	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
)

// This file is the simulated worker between one tree of a service and the next. Like the real one, it gathers facts,
// has restart.Next decide, and acts on the result, here on the model of systemd in manager.go. Unless its comment says
// otherwise, a function that returns a bool reports whether the worker has lived to its end.

// follower is the part of a host's worker that deals with a service.
type follower struct {
	h       *host
	service restart.Service // stays when the workload leaves
}

func (p *place) listed() bool { return p.state != "" && p.state != gone && p.state != reserved }

// restartState completes the stored restart state with what the simulator keeps elsewhere.
func (fo *follower) restartState() restart.State {
	h := fo.h
	p := &h.place
	s := p.restart
	s.Tree, s.Policy, s.MovingOut = p.shown(), h.w.policy, p.role == migration.Source
	s.Rebooted, s.BootHandled = p.boot != h.boot, p.handledBoot == h.boot
	s.Manager, s.Managed, s.IsUnit, s.Service = "systemd", h.w.isUnit, h.w.isUnit, fo.service
	return s
}

// apply passes an event to restart.Next, keeps the new state, and returns what to do.
func (fo *follower) apply(e restart.Event) restart.Action {
	p := &fo.h.place
	s, do := restart.Next(fo.restartState(), e)
	p.restart, fo.service, p.handledBoot = s, s.Service, 0
	if s.HasEnded() {
		p.state, p.lost = exited, s.Tree == workload.Lost
	}
	if !s.Rebooted {
		p.boot = fo.h.boot
	}
	if s.BootHandled {
		p.handledBoot = fo.h.boot
	}
	return do
}

// describe adds what a service's status has beyond its state.
func (fo *follower) describe(st *workload.Status) {
	p := &fo.h.place
	if st.Spec, st.Last = fo.h.w.state.Workloads[name].Spec, p.restart.Last; p.state == exited {
		end := *p.restart.End
		end.Armed = fo.restartState().Armed()
		st.End, st.Restartable, st.AsksToStart = &end, end.Armed, p.restart.AsksToStart
	}
}

// chore returns what the worker would do in the background now, or nil.
func (fo *follower) chore() func() {
	p, u := &fo.h.place, &fo.h.unit
	switch {
	case (p.state == running || p.state == fenced) && !p.tree.alive:
		return fo.recordExit
	case p.restart.RestartOrdered && p.tree != nil && p.tree.alive && p.state == running:
		return func() { p.tree.alive, p.tree.signal = false, int(syscall.SIGKILL) }
	case fo.service.RearmDue:
		return fo.rearm
	case p.state != exited:
		return nil
	}
	s := fo.restartState()
	// The schedule decides when a chore runs, so the delay before a restart counts as over. Package leasesim has the leases.
	switch _, do := restart.Next(s, restart.Tick{Now: s.End.At.Add(s.Delay), Leased: restart.Is(false)}); do {
	case restart.StartCommand:
		return fo.startCommand
	case restart.PollManager:
		if _, do := restart.Next(s, restart.ManagerPolled{Now: fo.h.clock(), Manager: *u.status()}); do != restart.Nothing {
			return fo.pollManager
		}
	}
	return nil
}

// pollManager follows the tree that systemd has started, has systemd start one, or notes whether one is coming.
func (fo *follower) pollManager() {
	event := restart.ManagerPolled{Now: fo.h.clock(), Manager: *fo.h.unit.status()}
	switch fo.apply(event) {
	case restart.AttachTree:
		fo.attachNext()
	case restart.StartService:
		fo.h.startUnit()
		event.Start = restart.Is[*restart.StartFailed](nil) // systemd reports no error if a drop-in's condition skips the start
		fo.apply(event)
	}
}

// recordExit notes the end of the tree that the worker follows.
func (fo *follower) recordExit() {
	if p := &fo.h.place; p.state == fenced {
		fo.h.w.cover.turn(fencedDied)
		p.rests = true
	}
	if fo.ended(false); fo.service.StaysDown && fo.service.Disarmed {
		fo.h.unit.stop() // the manager may have started another tree before it was disarmed
	}
}

// ended has restart.Next find out why the tree has ended. inRollback is restart.TreeEnded.InRollback.
func (fo *follower) ended(inRollback bool) {
	h := fo.h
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
	if fo.apply(event) == restart.ExpirePin {
		h.unit.token, event.PinExpired = false, restart.Is(true)
		fo.apply(event)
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
	w.say(h.name, "notes that the tree %s, armed: %t", &end, fo.restartState().Armed())
}

// rearm gives the unit back to systemd, as rearmLocked of service.Service does.
func (fo *follower) rearm() {
	h := fo.h
	p, s, u := &h.place, &fo.service, &h.unit
	if s.Pinned = s.Pinned && p.listed(); fo.restartState().PinExpired() {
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
	fo.apply(restart.Rearmed{Policy: unitPolicy, StartRefused: u.refused})
	h.w.say(h.name, "rearms the unit")
	h.w.check.instant()
}

func (fo *follower) disarm(ends bool) bool {
	if !fo.h.w.isUnit {
		return true
	}
	s := &fo.service
	if s.Disarmed, s.RearmDue, s.StaysDown = true, false, ends; !fo.h.survives("disarms the unit") {
		return false
	}
	fo.h.disarmUnit()
	return true
}

// pin keeps boots from starting the unit. It comes before each restore point.
func (fo *follower) pin() bool {
	h := fo.h
	if !h.w.isUnit || fo.service.Pinned && h.unit.pinned {
		return true
	}
	if h.unit.pinned, h.unit.token = true, true; !h.survives("notes the pin") {
		return false
	}
	fo.service.Pinned = true
	return true
}

// next makes t the workload's tree, as records.Record.Next does.
func (fo *follower) next(t *tree) {
	p := &fo.h.place
	*p = place{state: running, epoch: p.epoch, boot: fo.h.boot, keeper: true, tree: t, restart: restart.State{Last: p.restart.End}}
}

func (fo *follower) attachNext() {
	h := fo.h
	h.w.cover.turn(followed)
	h.w.say(h.name, "follows the new tree")
	fo.next(h.unit.tree)
}

func (fo *follower) startCommand() {
	h := fo.h
	h.w.cover.turn(commandRestarted)
	h.w.say(h.name, "starts the command")
	fo.next(h.newTree())
	h.w.check.instant()
}

// reconcileService is what a worker that starts does about a service.
func (fo *follower) reconcileService() {
	h := fo.h
	p, u := &h.place, &h.unit
	if !p.listed() {
		return
	}
	switch fo.apply(restart.ServiceInspected{HasPin: u.pinned, HasDropIn: u.disarmed}) {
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
		fo.apply(restart.LostInReboot{Now: h.stamp()})
	default:
		fo.apply(restart.WorkerRestarted{TreeLives: p.tree != nil && p.tree.alive}) // chore does FinishRestart
	}
	if fo.restartState().AwaitsBootDecision() {
		fo.apply(restart.HostBooted{Now: h.stamp(), Enabled: true})
	}
}

// retire keeps the host from starting a workload whose tree has ended. reason is for restart.State.StopReason.
func (fo *follower) retire(reason string) bool {
	h := fo.h
	do := fo.apply(restart.Retired{Reason: reason})
	if do == restart.Nothing {
		return true
	}
	if h.place.rests = true; do == restart.DisarmAndStop {
		if !fo.disarm(false) {
			return false
		}
		h.unit.stop()
		fo.service.StaysDown = true
	}
	h.w.say(h.name, "gives the workload up")
	return true
}

// relinquish reports whether the host has promised not to start the workload.
func (fo *follower) relinquish() bool {
	h := fo.h
	switch p := &h.place; {
	case p.state == running, p.state == exited && h.unit.busy():
		h.w.cover.turn(relinquishRefused)
		return false
	case p.state != exited:
		return true
	case fo.restartState().Armed():
		h.w.cover.turn(relinquished)
	}
	return fo.retire(restart.Relinquished)
}

// superseded disarms the unit of a workload that another host owns by now.
func (fo *follower) superseded() bool {
	h := fo.h
	if h.place.state == exited {
		if fo.restartState().Armed() {
			h.w.cover.turn(formerDisarmed)
		}
		return fo.retire(restart.Relinquished)
	}
	if h.unit.notice(); h.unit.tree != nil { // it is in the same cgroup
		h.unit.tree.frozen = true
	}
	return h.place.state != fenced || fo.disarm(false)
}

// stop is `drover stop` on this host.
func (fo *follower) stop() {
	switch p := &fo.h.place; p.state {
	case exited:
		fo.apply(restart.StopOrdered{Now: fo.h.stamp()})
		fo.retire(restart.ByOrder)
	case running, fenced:
		if p.restart.StopReason, p.restart.RestartOrdered, p.rests = restart.ByOrder, false, true; fo.disarm(true) && p.tree.alive {
			p.tree.alive, p.tree.signal = false, int(syscall.SIGTERM)
		}
	}
}

// restart is `drover restart` on this host. A command may survive the signal for a while.
func (fo *follower) restart() {
	h := fo.h
	switch p := &h.place; {
	case p.state != running:
	case !h.w.isUnit:
		if p.restart.StopReason, p.restart.RestartOrdered = restart.ByOrder, true; h.w.draw(2) == 0 && p.tree.alive {
			p.tree.alive, p.tree.signal = false, int(syscall.SIGTERM)
		}
	case !fo.service.Disarmed && !h.shutsDown:
		p.restart.StopReason, p.restart.RestartOrdered = restart.ByOrder, true
		if fo.disarm(false) && p.tree.alive {
			p.tree.alive, p.tree.signal = false, int(syscall.SIGTERM)
		}
	}
}

// startAgain is the order to start an ended workload at a new epoch. It reports whether the host has taken the order.
func (fo *follower) startAgain(epoch migration.Epoch) bool {
	p := &fo.h.place
	if epoch < p.epoch || p.state != running && p.state != exited {
		return false
	}
	if was := p.epoch; was == epoch || p.state == running {
		p.epoch = epoch
		return true
	}
	p.epoch, p.id, p.role, p.rests = epoch, "", "", false
	if fo.apply(restart.StartOrdered{}) == restart.StartCommand {
		fo.startCommand()
	}
	return true
}

// expect disarms the unit for an incoming tree. It reports whether a tree may come.
func (fo *follower) expect() bool {
	h := fo.h
	if !h.w.isUnit {
		return true
	}
	if h.unit.busy() {
		return false
	}
	protected := h.w.state.Workloads[name].Protection != nil
	fo.service = restart.Service{Disarmed: true, MovingIn: true, WasArmed: !fo.service.Disarmed && !h.unit.disarmed, Pinned: protected}
	h.disarmUnit()
	return true
}

// prepareRestore is what Restore does before it touches the files. It reports whether it goes on.
func (fo *follower) prepareRestore() bool {
	return !fo.h.unit.busy() && (fo.h.place.state != exited || fo.retire(restart.Relinquished))
}

// restored has the unit take over the tree that was restored.
func (fo *follower) restored() {
	fo.expect()
	fo.service.MovingIn, fo.service.WasArmed = false, false
	fo.service.RequestRearm()
	fo.h.writes()
}
