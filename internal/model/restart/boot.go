package restart

import (
	"time"

	"drover/internal/model/workload"
)

// A worker that starts sends the events of this file, in this order, for each workload on its host.

// ServiceInspected says which of drover's files the service has on disk. The last worker may have died between changing
// the record and changing those files. It leads to Nothing, Save, Disarm or DisarmAndStop.
type ServiceInspected struct {
	HasPin    bool // the file that pins the service exists
	HasDropIn bool // the systemd drop-in that disarms the service exists
}

func (e ServiceInspected) next(s State) (State, Action) {
	switch {
	case !s.Managed || s.RearmDue:
	case !s.Disarmed && s.Pinned != e.HasPin:
		s.Pinned = e.HasPin
		return s, Save
	case s.Disarmed && (!s.Rebooted || !e.HasDropIn):
		if s.HasEnded() {
			return s, DisarmAndStop
		}
		return s, Disarm
	}
	return s, Nothing
}

// WorkerRestarted says that a new worker has found the record of a tree of this boot. A restart that the last worker had
// begun is finished, and a stop is cancelled. It leads to Nothing, Save or FinishRestart.
type WorkerRestarted struct {
	TreeLives bool
}

func (e WorkerRestarted) next(s State) (State, Action) {
	switch {
	case s.Tree != workload.Running:
	case s.RestartOrdered:
		return s, FinishRestart
	case e.TreeLives && (s.Disarmed && !s.MovingIn || s.StopReason != ""):
		s.StopReason = ""
		s.RequestRearm()
		return s, Save
	}
	return s, Nothing
}

// LostInReboot says that a new worker has found the record of a tree of an earlier boot. It leads to Save.
type LostInReboot struct {
	Now       time.Time
	Abandoned bool // the tree was a migration's source, and its workload has since been given to another host
}

func (e LostInReboot) next(s State) (State, Action) {
	mayRunElsewhere := s.Tree == workload.Fenced || s.MovingOut || s.MovingIn
	if !mayRunElsewhere && !s.StaysDown {
		s.RequestRearm()
	}
	if s.Pinned { // it may be recovered elsewhere
		s.RearmDue = false
	}
	if s.RestartOrdered {
		s.StopReason, s.RestartOrdered, s.NextSpec = "", false, nil
	}
	if s.Tree == workload.Fenced || e.Abandoned {
		s.giveUp()
	}
	s.Tree, s.End = workload.Lost, &workload.End{Cause: workload.HostDown, At: e.Now}
	return s, Save
}

// HostBooted decides, once in each boot, whether an ended workload starts again. Commands and pinned services first ask
// the coordinators. Send it if State.AwaitsBootDecision. It leads to Save.
type HostBooted struct {
	Now     time.Time
	Enabled bool // the service is set to start with the host
}

func (e HostBooted) next(s State) (State, Action) {
	end, wasRestarting := *s.End, s.End.Restarts()
	// A boot starts every enabled unit, but a container only if it ran or was about to.
	end.Restarting = s.StartsAfterBoot(e.Enabled && (s.Tree == workload.Lost || wasRestarting || s.IsUnit))
	restartCutShort := wasRestarting && end.Cause == workload.Restarted && !s.StaysDown && s.StopReason != Relinquished
	if s.Tree != workload.Lost && (end.Restarting || restartCutShort) {
		s.Tree, end = workload.Lost, workload.End{Cause: workload.HostDown, At: e.Now, Restarting: end.Restarting}
	}
	if end.Restarting { // systemd has tried already, unless the unit is pinned, but perhaps before the workload had its address
		s.StartDue, s.AsksToStart = s.Armed(), !s.Armed()
	}
	s.End, s.BootHandled = &end, true
	return s, Save
}
