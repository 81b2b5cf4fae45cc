package restart

import (
	"syscall"
	"time"

	"drover/internal/model/workload"
)

// TreeEnded says that the root process of the tree has exited. Next finds the cause, and whether another tree follows. It
// asks for the answers that it needs, and then returns Save.
type TreeEnded struct {
	At          time.Time
	Ran         time.Duration // how long the tree has run on this host
	Exit        Exit
	OutOfMemory bool   // the kernel has killed a process of the tree for lack of memory
	FillFailure string // why the memory of a lazily restored tree could not be filled in, or ""
	Migrated    bool   // the record names a migration; otherwise a lazy restore was part of a recovery
	// InRollback says that the rollback of a migration has found the tree dead. The rollback itself decides whether the
	// service is rearmed.
	InRollback bool

	ShuttingDown Answer[bool]           // the host is shutting down
	Enabled      Answer[bool]           // a boot starts the service
	PinExpired   Answer[bool]           // ExpirePin has succeeded
	Manager      Answer[*ManagerStatus] // once the manager has noticed the exit; nil if it does not answer
	StoppedWith  Answer[string]         // the unit whose stop made systemd stop this one, or ""
}

func (e TreeEnded) next(was State) (State, Action) {
	s := was
	if s.Tree == workload.Fenced && !e.InRollback {
		s.giveUp()
	}
	s.Tree, s.Exit = workload.Exited, e.Exit
	end, lost, ask := e.cause(s)
	if ask != Nothing {
		return was, ask
	}
	if lost { // it may be recovered elsewhere from now on, so it counts as lost only once it cannot start here
		pinned := s.Managed && s.Pinned
		if pinned && !e.PinExpired.given {
			return was, ExpirePin
		}
		if !pinned || e.PinExpired.value {
			s.Tree = workload.Lost
		}
	}
	if s.StopPending && s.StopReason == "" && s.Tree == workload.Exited {
		end = s.restartAfterLateStop(end)
	}
	if s.Managed && s.RestartOrdered { // the rest of the restart is an ordinary start by its manager
		s.StopReason, s.RestartOrdered, s.StartDue, end.Restarting = "", false, true, true
	}
	s.End, s.StopPending = &end, false
	if !s.Managed && s.Armed() {
		end.Restarting, s.Delay = true, workload.NextDelay(s.Delay, e.Ran)
		if s.RestartOrdered {
			s.Delay = 0
		}
	}
	if s.Managed && s.StopReason == "" && !s.MovingIn && s.HasAddress { // the next tree may bind to the address
		s.AddressHeld = true
	}
	if !e.InRollback && !s.StaysDown && !s.MovingIn {
		s.RequestRearm()
	}
	return s, Save
}

// cause returns why the tree has ended, or the action whose answer is missing. lost says that a recovery or a boot must
// follow, and no restart.
func (e TreeEnded) cause(s State) (end workload.End, lost bool, ask Action) {
	end = OwnEnd(e.At, e.Exit)
	killed := e.Exit.Signal == int(syscall.SIGKILL)
	switch {
	case s.StopReason != "":
		end = s.orderedEnd(e.At)
	case !e.ShuttingDown.given:
		return end, false, AskShutdown
	case e.ShuttingDown.value:
		if s.Managed && !e.Enabled.given {
			return end, false, AskEnabled
		}
		comesBack := s.StaysOnHost || s.Managed && e.Enabled.value || !s.Managed && s.Policy.After(workload.HostDown)
		end, lost = workload.End{Cause: workload.HostDown, At: e.At, Restarting: comesBack}, true
	case killed && e.FillFailure != "":
		end.Cause, end.Detail, lost = workload.Killed, e.FillFailure, !e.Migrated
	case s.Managed:
		end, ask = e.serviceCause(s, end)
		return end, false, ask
	case killed && e.OutOfMemory:
		end.Detail = "out of memory"
	}
	return end, lost, Nothing
}

// serviceCause is cause for a service that drover did not end. end is what the exit status suggests.
func (e TreeEnded) serviceCause(s State, end workload.End) (workload.End, Action) {
	if !e.Manager.given {
		return end, AskManager
	}
	if m := e.Manager.value; m != nil { // otherwise ManagerPolled corrects the end later
		end = m.explain(s, end)
	}
	switch {
	case end.Failed() || end.Restarting:
	case !e.StoppedWith.given:
		return end, AskDependencies
	case e.StoppedWith.value != "":
		end = workload.End{Cause: workload.Crashed, At: end.At, Detail: "systemd has stopped it with " + e.StoppedWith.value}
	}
	return end, Nothing
}

// OwnEnd returns the end of a tree that drover did not end. Without a known exit status it is a crash.
func OwnEnd(at time.Time, exit Exit) workload.End {
	if !exit.Known {
		return workload.End{Cause: workload.Crashed, At: at, Detail: exit.String()}
	}
	return workload.OwnEnd(at, exit.Code, exit.Signal)
}

// orderedEnd returns the end of a tree that drover has ended on purpose.
func (s State) orderedEnd(at time.Time) workload.End {
	end := workload.End{Cause: workload.StoppedBy, At: at}
	if s.Exit.Known && !s.Exit.Ordinary(syscall.SIGTERM) {
		end.Detail = s.Exit.String()
	}
	if s.RestartOrdered {
		end.Cause = workload.Restarted
	} else if s.StopReason == ByCheckpoint {
		end.Detail = "after a checkpoint"
	}
	return end
}

// restartAfterLateStop schedules another tree for one that has ended with State.StopPending. It returns the corrected
// end.
func (s *State) restartAfterLateStop(end workload.End) workload.End {
	if !end.Failed() || s.Exit.Ordinary(syscall.SIGTERM) {
		end = workload.End{Cause: workload.Restarted, At: end.At}
	}
	end.Restarting = true
	if s.Managed {
		s.StartDue = true
	} else {
		s.StopReason, s.RestartOrdered = ByOrder, true
	}
	return end
}

// explain corrects end, which the exit status suggests, by what the service manager says just after the exit.
func (m ManagerStatus) explain(s State, end workload.End) workload.End {
	exit := s.Exit
	laterTree := m.Began.After(end.At) || m.HasProcess // m.Exit and m.Failure are not about the tree that has ended
	if !exit.Known && !laterTree && m.Exit.Known {
		exit, end = m.Exit, OwnEnd(end.At, m.Exit)
	}
	killed := exit.Signal == int(syscall.SIGKILL)
	toldToStop := exit.Signal == int(syscall.SIGTERM) || exit.Signal == int(syscall.SIGINT) || exit.Code == bySignal+int(syscall.SIGTERM)
	perhapsTold := toldToStop || end.Cause == workload.Finished || !exit.Known
	coming := m.Up || m.Starting
	switch {
	case m.Failure == "watchdog", m.Failure == "oom-kill":
		end.Cause, end.Detail = workload.Crashed, m.Failure
	case !coming && m.Failure != "" && m.isOfLaterRun(s.Exit, end):
		end = StartFailed{At: end.At, Why: m.Failure}.end()
	case m.StopOrdered && coming, coming && !m.AutoRestarted && perhapsTold && (m.Up || !m.Policy.Restarts(exit)):
		end = workload.End{Cause: workload.Restarted, At: end.At}
		if killed {
			end.Detail = exit.String()
		}
	case m.Failure == "timeout" && !laterTree:
		end.Cause, end.Detail = workload.Crashed, "its stop has timed out"
	case !laterTree && m.Failure != "" && end.Cause == workload.Finished:
		end.Cause, end.Detail = workload.Crashed, "its stop has failed: "+m.Failure
	case m.StopOrdered && (killed || m.Failure != "" && !toldToStop): // the stop was not clean, so it stays a crash
	case m.StopOrdered, toldToStop && m.Failure == "" && !coming:
		end = workload.End{Cause: workload.StoppedBy, At: end.At, By: s.Manager}
	}
	end.Restarting = m.restarts(s, end)
	return end
}
