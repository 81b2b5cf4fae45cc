package rules

import (
	"errors"

	"drover/engine"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// Else returns what to do after op failed with err. If instead is true, p replaces op and the original program
// continues. Otherwise p cleans up, and each of its ops is tried even if others fail.
func (s *Session) Else(op Op, err error) (p Program, instead bool) {
	switch op {
	case Lend, Reserve:
		return Program{WriteEnded}, false
	case Connect:
		return Program{StopCopying, Return, DropImages, WriteEnded}, false
	case WriteOpened:
		return s.undoing(), false
	case Dump:
		if !s.Holds { // else it stays held until the verdict, which can only be Abort
			return Program{Unfence, WriteThawed}, false
		}
	case LetRun:
		// The engine has died, or rejected the copy before a worker restart. The copy may have run. Once it is
		// certainly dead, the leader decides where the workload goes on.
		if errors.Is(err, engine.ErrLost) || errors.Is(err, engine.ErrDecided) {
			s.Broken = true
			return join(makeDead, Program{TellFailed}), false
		}
		// Otherwise the copy is still held and the verdict is redelivered. Do not report a failure, which would rule
		// out reporting a release later.
	case Start, Probe, Accept: // after any other error the verdict is redelivered
		if errors.Is(err, ErrNoStart) {
			s.Broken = true
			return giveUp, false
		}
	case EndTree: // the keeper has lost its hold; the cgroup still keeps the tree from running
		if s.Final == migration.Dead {
			return Program{Kill}, true
		}
		return Program{Freeze}, true
	}
	return nil, false
}

// WorkFailed returns the clean-up after a session's work has failed, as far as that needs no verdict. A held source
// stays held.
func (s *Session) WorkFailed() Program {
	p := Program{StopCopying}
	if s.Role == migration.Target {
		p = s.failing(s.Step == workerapi.StepHeld)
	}
	if s.MayFail() {
		s.Broken = true
		p = join(Program{TellFailed}, p)
	}
	return p
}

// failing returns what a target does with a copy that has failed before it has learned of a verdict. held says that it may
// have been reported as held. A member of a set keeps its files then: the set may have COMMIT already, and its other
// members may write what rules a RECLAIM out.
func (s *Session) failing(held bool) Program {
	if held && s.InSet && !s.Cold {
		return Program{Refuse}
	}
	return s.removing()
}

// HoldLost returns what a target does when the engine that holds its tree dies. The copy has not run, so nothing is
// lost. After a verdict it returns nil, because carrying that out detects the loss.
func (s *Session) HoldLost() Program {
	if s.Verdict != migration.Undecided || s.Step != workerapi.StepHeld {
		return nil
	}
	return s.WorkFailed()
}

// Unfilled returns what a target does when its filler dies. Until the tree is dead the session reports it as being
// filled, so that the source is not ended. If over is false, the caller must ask again.
func (s *Session) Unfilled() (p Program, over bool) {
	switch {
	case s.Step == workerapi.StepHeld && s.Verdict == migration.Undecided:
		return s.WorkFailed(), true
	case s.Step == workerapi.StepHeld: // the redelivered verdict detects it
		return nil, false
	case s.Step == workerapi.StepReleased && s.Alive:
		return Program{Kill}, true
	}
	return nil, true
}
