package restart

import (
	"time"

	"drover/internal/model/workload"
)

const (
	// failsWithin is how long a start that has missed its address may take to fail.
	failsWithin = time.Second
	// retriesWithin is how long after the host got the address such a start is still repeated.
	retriesWithin = 10 * time.Second
)

// Tick asks what to do for a workload that has no tree. It never changes the state. It leads to Nothing if no tree can
// follow, and otherwise to Wait, PollManager, AskLease or StartCommand.
type Tick struct {
	Now time.Time
	// Leased says that the host still enforces a lease of the workload. A command's lease ends once the coordinators know
	// of the exit.
	Leased Answer[bool]
}

func (e Tick) next(s State) (State, Action) {
	switch {
	case !s.Armed():
		return s, Nothing
	case s.Managed && (s.Disarmed || s.RearmDue):
		return s, Wait
	case s.Managed:
		return s, PollManager
	case s.InProbation || e.Now.Sub(s.End.At).Abs() < s.Delay:
		return s, Wait
	case !e.Leased.given:
		return s, AskLease
	case e.Leased.value:
		return s, Wait
	}
	return s, StartCommand
}

// ManagerPolled carries what the manager says of a service that has no tree. It leads to TakeAddress, AttachTree and
// StartService as needed, and then to Save or Nothing.
type ManagerPolled struct {
	Now     time.Time
	Manager ManagerStatus
	// AddressTakenAt is when the host got the address for a start that was due. It is zero once that start is ordered.
	AddressTakenAt time.Time
	// MayBeRecreated says that the service may have been made anew under another ID, of which Manager says nothing.
	MayBeRecreated bool

	NoTree bool                 // AttachTree has found no process
	Start  Answer[*StartFailed] // nil if the manager has accepted the order
}

func (e ManagerPolled) next(was State) (State, Action) {
	s, m := was, e.Manager
	switch {
	case s.HasAddress && !s.AddressHeld && (s.StartDue || m.Up || m.Starting):
		return was, TakeAddress
	case !e.NoTree && (m.Up || e.MayBeRecreated && !s.End.Restarts()):
		return was, AttachTree
	}
	m.Up = false // the service has no process, or has just ended again

	// A start that a boot has tried without the address is no crash, and is repeated if the manager gives up.
	tooEarly := m.Failure != "" && m.Began.Before(e.AddressTakenAt.Add(failsWithin))
	due := s.StartDue || tooEarly && !m.Starting && e.Now.Sub(e.AddressTakenAt) < retriesWithin
	end := *s.End
	switch failed := e.Start.value; {
	case !due || m.Starting:
	case !e.Start.given:
		return was, StartService
	case failed != nil:
		end = workload.End{Cause: workload.Crashed, At: failed.At, Detail: failed.Why}
	default:
		m.Starting = true
	}
	if why := m.failedStart(s); why != "" && !due && !tooEarly {
		at := e.Now // a later time than the last end's tells the two apart
		if m.Began.After(end.At) {
			at = m.Began
		}
		end = StartFailed{At: at.UTC(), Why: why}.end()
	}
	if s.Tree == workload.Lost && !s.Rebooted { // the host is still shutting down
		return was, Nothing
	}
	s.StartDue = false
	end.Restarting = m.restarts(s, end)
	if end.Cause == workload.Restarted && !end.Restarting { // a stop has overtaken the restart
		end.Cause, end.By = workload.StoppedBy, s.Manager
	}
	if !due && end == *s.End {
		return was, Nothing
	}
	s.End = &end
	return s, Save
}

// StartFailed says that a command's next tree could not be started. That counts as a crash. It leads to Save.
type StartFailed struct {
	At  time.Time
	Why string
}

func (e StartFailed) end() workload.End {
	return workload.End{Cause: workload.Crashed, At: e.At, Detail: "its start has failed: " + e.Why}
}

func (e StartFailed) next(s State) (State, Action) {
	end := e.end()
	s.Tree, s.Exit, s.End, s.Rebooted = workload.Exited, Exit{}, &end, false
	s.Delay = workload.NextDelay(s.Delay, 0)
	s.StopReason, s.RestartOrdered, s.NextSpec = "", s.NextSpec != nil, nil // after a failed update, the old spec runs again
	end.Restarting = s.Armed()
	return s, Save
}

// Rearmed says that the service was given back to its manager. A start that the manager would have made in the meantime
// becomes due. It leads to Save.
type Rearmed struct {
	Policy       ManagerPolicy
	Exit         Exit // of the last main process, as the manager knows it
	StartRefused bool // somebody, a boot or its policy tried to start the service while it was disarmed
	// Unrecorded is the exit of a tree that has ended during the hand-over. Its TreeEnded is still to come.
	Unrecorded Answer[Exit]
}

func (e Rearmed) next(s State) (State, Action) {
	exit, exited := s.Exit, s.Tree == workload.Exited
	if e.Unrecorded.given {
		exit, exited = e.Unrecorded.value, true
	}
	if !exit.Known {
		exit = e.Exit
	}
	missedStart := (exited || s.HasEnded()) && e.StartRefused || exited && e.Policy.Restarts(exit)
	s.StartDue = s.StartDue || s.Disarmed && missedStart
	s.Service = Service{Pinned: s.Pinned}
	return s, Save
}
