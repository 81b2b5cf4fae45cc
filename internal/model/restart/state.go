package restart

import (
	"time"

	"drover/internal/model/workload"
)

// State is the part of a host's record of a workload that decides about restarts.
type State struct {
	Tree      workload.State
	Exit      Exit          // of the tree's root, once the tree has ended
	End, Last *workload.End // how the tree has ended, and how the one before it did; Next never writes through these

	Policy      workload.Restart // of a command
	StaysOnHost bool             // its fallback is workload.Stay: it waits for this host and is not recovered elsewhere
	HasAddress  bool             // the workload has an IP address of its own
	AddressHeld bool             // the host holds that address for the service's next tree

	Rebooted    bool // the host has booted since the tree lived
	BootHandled bool // HostBooted has been applied in this boot
	MovingOut   bool // the host is the source of a migration, whose verdict may still give the workload back
	InProbation bool // the host is the target of a migration that has not ended

	// StopReason is set from the moment that drover begins to end the tree on purpose, until another tree starts.
	StopReason string
	// RestartOrdered says that the workload starts again whatever its policy, with NextSpec unless that is nil.
	RestartOrdered bool
	NextSpec       *workload.Spec
	// StopPending says that another tree follows the end of this one. An order or a cold move has told it to stop, and has
	// failed because it lived on; or it has died in probation, and that is not recorded yet.
	StopPending bool

	Delay       time.Duration // between End and the restart of a command
	StartDue    bool          // the service manager has yet to be told to start the service
	AsksToStart bool          // it starts once the coordinators confirm that this host still owns it

	Manager string // the name of the service manager
	Managed bool   // the workload is a service
	IsUnit  bool   // the service is a unit of systemd, and no container
	Service
}

// Values of State.StopReason. They are stored.
const (
	ByOrder      = "order"
	ByCheckpoint = "checkpoint"
	Relinquished = "cession" // another host gets the workload
)

// Service is what drover has done to keep a service manager from starting a workload. It remains on a host after the
// workload has left.
type Service struct {
	Disarmed  bool // nothing starts the service
	Pinned    bool // no boot starts the service, because it has restore points and may be recovered elsewhere
	RearmDue  bool // the service is to be given back to its manager as soon as possible
	StaysDown bool // the tree's exit is intended, and does not rearm the service
	MovingIn  bool // a migration has yet to say whether the workload stays on this host
	WasArmed  bool // the service was not disarmed before that migration
}

// RequestRearm notes that the service is to be given back to its manager, if it is disarmed or pinned.
func (s *Service) RequestRearm() { s.RearmDue, s.StaysDown = s.Disarmed || s.Pinned, false }

// CancelMoveIn reverts the service to its earlier state when an incoming tree does not stay.
func (s *Service) CancelMoveIn() {
	if s.MovingIn && s.WasArmed {
		s.RequestRearm()
	}
	s.MovingIn, s.WasArmed = false, false
}

// HasEnded reports whether the workload is on this host without a tree.
func (s State) HasEnded() bool { return s.Tree == workload.Exited || s.Tree == workload.Lost }

// Armed reports whether the host may start the ended workload again without asking the coordinators. While it may, the
// end of the last tree does not prove that another host can have the workload.
func (s State) Armed() bool {
	switch {
	case !s.HasEnded():
		return false
	case !s.Managed:
		byPolicy := s.StopReason == "" && s.End != nil && s.Policy.After(s.End.Cause)
		return s.Tree == workload.Exited && !s.Rebooted && (s.RestartOrdered || byPolicy || s.crashedInProbation())
	case s.PinExpired():
		return false
	}
	awaitsVerdict := s.MovingIn && !s.Rebooted || s.MovingOut && s.Rebooted // the verdict may rearm the service
	return !s.Disarmed || s.RearmDue || awaitsVerdict && !s.StaysDown
}

// crashedInProbation reports whether the end of the migration will restart a command, should it stay; see MovedIn.
func (s State) crashedInProbation() bool {
	return s.InProbation && s.StopReason == "" && s.Exit.Known && (s.Exit.Code != 0 || s.Exit.Signal != 0)
}

// PinExpired reports whether the host of a pinned service has gone down. The workload may have been recovered elsewhere
// since, so the service is neither started nor rearmed until the coordinators order that.
func (s State) PinExpired() bool { return s.Pinned && (s.Rebooted || s.Tree == workload.Lost) }

// AwaitsBootDecision reports whether HostBooted has yet to be applied.
func (s State) AwaitsBootDecision() bool { return s.HasEnded() && s.Rebooted && !s.BootHandled }

// StartsAfterBoot reports whether an ended workload is to run again now that its host has booted. enabled says that its
// service manager would start it if drover did not interfere.
func (s State) StartsAfterBoot(enabled bool) bool {
	switch {
	case s.StopReason != "" && !s.RestartOrdered:
		return false
	case s.StaysOnHost && s.Tree == workload.Lost:
		return !s.StaysDown
	case s.Managed:
		return enabled && !s.StaysDown
	}
	return s.Policy != "" && (s.Tree == workload.Lost || s.End.Restarts())
}

// giveUp notes that the workload lives on another host, so that no tree follows here.
func (s *State) giveUp() {
	s.StopReason, s.RestartOrdered, s.NextSpec = Relinquished, false, nil
	s.StaysDown, s.RearmDue = s.Managed, false
}

// cancelPending drops every stop and start that was ordered or scheduled.
func (s *State) cancelPending() {
	s.StopReason, s.RestartOrdered, s.NextSpec, s.StopPending = "", false, nil, false
	s.InProbation, s.Delay, s.StartDue, s.AsksToStart = false, 0, false, false
}

// setRestarting changes a copy of End, because the caller's state shares the original.
func (s *State) setRestarting(to bool) {
	end := *s.End
	end.Restarting, s.End = to, &end
}
