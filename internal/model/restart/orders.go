package restart

import (
	"cmp"
	"time"

	"drover/internal/model/workload"
)

// StartOrdered says that the coordinators have confirmed this host as the owner of an ended workload, and want it
// started. It leads to StartCommand, or for a service to Save.
type StartOrdered struct{}

func (StartOrdered) next(s State) (State, Action) {
	s.cancelPending()
	s.BootHandled = false
	if !s.Managed {
		return s, StartCommand
	}
	s.setRestarting(true)
	s.Tree, s.Rebooted, s.StartDue = workload.Exited, false, true
	s.MovingIn, s.WasArmed = false, false
	s.RequestRearm()
	return s, Save
}

// StopOrdered says that somebody stops a workload whose tree has ended already. A crash then counts as dealt with. It
// leads to Nothing; the caller goes on with Retired.
type StopOrdered struct {
	Now time.Time
}

func (e StopOrdered) next(s State) (State, Action) {
	if s.Tree == workload.Exited && (s.End.Failed() || s.End.Restarts()) {
		s.End, s.Last, s.StopReason = &workload.End{Cause: workload.StoppedBy, At: e.Now}, s.End, ""
	}
	return s, Nothing
}

// StopFailed says that an order to stop or restart a tree is given up, and the tree lives on. It leads to Save.
type StopFailed struct {
	MayStillEnd bool // the program was told to stop; if it does so after all, another follows
}

func (e StopFailed) next(s State) (State, Action) {
	s.StopReason, s.RestartOrdered, s.NextSpec = "", false, nil
	s.StopPending = s.StopPending || e.MayStillEnd
	s.RequestRearm()
	return s, Save
}

// Retired says that this host must not start an ended workload until StartOrdered. It leads to Nothing if that holds
// already, to Save for a command, and to DisarmAndStop for a service. Once that is done, the caller sets StaysDown.
type Retired struct {
	Reason string // for State.StopReason
}

func (e Retired) next(s State) (State, Action) {
	if s.StopReason != "" && !s.RestartOrdered && (!s.Managed || s.Disarmed && s.StaysDown) {
		return s, Nothing
	}
	s.cancelPending()
	s.setRestarting(false)
	s.StopReason = e.Reason
	if s.Managed {
		return s, DisarmAndStop
	}
	return s, Save
}

// PolicyChanged says that the workload has got a new spec without a restart; the state has the new Policy and
// StaysOnHost. A new policy can cancel a command's restart, but does not revive one that had ended for good. It leads to
// Save.
type PolicyChanged struct{}

func (PolicyChanged) next(s State) (State, Action) {
	s.NextSpec = nil
	if !s.HasEnded() || s.Managed {
		return s, Save
	}
	if !s.End.Restarting {
		s.StopReason = cmp.Or(s.StopReason, ByOrder)
	}
	s.AsksToStart = s.AsksToStart && (s.Policy != "" || s.StaysOnHost)
	s.setRestarting(s.AsksToStart || s.Armed())
	return s, Save
}

// MovedIn says that a migration to this host has ended, and the workload stays. It leads to Save.
type MovedIn struct {
	// Crashed says that the tree has died in its probation. The move may be the cause, so another tree is started once,
	// whatever the restart policy.
	Crashed bool
}

func (e MovedIn) next(s State) (State, Action) {
	if s.MovingIn && !s.StaysDown && !s.Rebooted { // after a boot it may have been recovered elsewhere, so it asks
		s.RequestRearm()
	}
	s.MovingIn, s.WasArmed, s.InProbation = false, false, false
	if e.Crashed && s.StopReason == "" && !s.StaysDown {
		s.restartOnce()
	}
	return s, Save
}

// restartOnce schedules another tree for one that has died, even if its end is not recorded yet.
func (s *State) restartOnce() {
	switch {
	case !s.HasEnded():
		s.StopPending = true
		return
	case s.Rebooted:
		s.AsksToStart = true
	case s.Tree == workload.Lost: // the host is shutting down, and its next boot decides
		return
	case s.Managed:
		s.StartDue = true
	case !s.Armed():
		s.StopReason, s.RestartOrdered = ByOrder, true
	}
	s.setRestarting(true)
}

// MovedOn says that the workload of an ended tree lives on another host. It leads to Save.
type MovedOn struct{}

func (MovedOn) next(s State) (State, Action) {
	s.giveUp()
	return s, Save
}

// RolledBack says that a migration has given the workload back to its source, which has no tree any more. If the tree was
// lost in a reboot, its service is rearmed. It leads to Save or Nothing.
type RolledBack struct{}

func (RolledBack) next(was State) (State, Action) {
	s := was
	s.RequestRearm()
	if !s.MovingOut || !s.Rebooted || s.Pinned || s.StopReason != "" || !s.RearmDue {
		return was, Nothing
	}
	return s, Save
}

// ColdRolledBack says that a cold move was rolled back after it had stopped the tree on its source. The program starts
// again there. It leads to Save.
type ColdRolledBack struct {
	Now         time.Time
	StopFailure string // why the stop was not clean, or ""
	Abandoned   bool   // the workload has since been given to another host, so it does not start here
}

func (e ColdRolledBack) next(s State) (State, Action) {
	end := workload.End{Cause: workload.Restarted, At: e.Now, Restarting: true}
	if e.StopFailure != "" {
		end.Cause, end.Detail = workload.Crashed, "in the stop for a cold move: "+e.StopFailure
	}
	switch {
	case e.Abandoned:
		s.giveUp()
		end = workload.End{Cause: workload.StoppedBy, At: e.Now}
	case !s.Managed:
		s.StopReason, s.RestartOrdered, s.Delay = ByOrder, true, 0
	default:
		s.RequestRearm()
		s.StartDue, s.AddressHeld = true, s.AddressHeld || s.HasAddress
	}
	s.Tree, s.Exit, s.End, s.StopPending = workload.Exited, Exit{}, &end, false
	return s, Save
}
