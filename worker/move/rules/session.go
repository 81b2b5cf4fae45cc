package rules

import (
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// Session is the state that a session's next steps depend on: the reported SessionState plus private flags. A copy is a
// snapshot.
type Session struct {
	workerapi.SessionState
	Final migration.FinalState // the tree's final state
	Cold  bool                 // the move is cold: it stops the program and starts it anew
	InSet bool                 // the tree shares its verdict with others
	Mixed bool                 // some members of its set move live, and others cold

	Ruled    bool // its verdict has been acted on
	Holds    bool // the keeper holds the tree
	Broken   bool // it has failed permanently; Error says why
	Nothing  bool // this host has nothing of the migration any more
	Returned bool // source: the tree has been given back
	Kept     bool // source: its confirmation keeps the tree, held and fenced
	Ran      bool // target: the tree may have run; in a cold move, clients may have reached it
	Gone     bool // target: no process of it is left
}

// New returns the initial state for a request.
func New(req workerapi.OpenRequest) Session {
	final, _ := Outcome(req.Role, req.Options) // Registry has checked it
	state := workerapi.SessionState{
		Migration: req.Migration, Workload: req.Spec.Name, Role: req.Role, Epoch: req.Epoch, Step: workerapi.StepOpen, DryRun: req.DryRun,
	}
	return Session{SessionState: state, Final: final, Cold: req.Options.IsCold(), InSet: len(req.With) > 0, Mixed: len(req.Restarting) > 0}
}

// Begin updates the state before op is executed.
func (s *Session) Begin(op Op) {
	if op == LetRun || op == WriteServes {
		s.Ran = true // from here on it may have run
	}
}

// Done updates the state after op has succeeded. v is the verdict being carried out, if any.
func (s *Session) Done(op Op, v migration.Verdict) {
	switch op {
	case TellVerdict:
		s.Verdict, s.Ruled = v, false
	case WriteRuled:
		s.Ruled = true
	case Dump, Restore, Stop, Settle:
		s.Holds = true
	case Return:
		s.Returned = true
	case Discard:
		s.Gone = true
	case Kill:
		s.Gone = s.Gone || s.Role == migration.Target && s.Broken // the end of a released tree comes with Passed
	case NoteDead:
		if s.Gone && s.Ran {
			s.ExitSignal = int(unix.SIGKILL)
		}
	case TellReleased, TellUndone:
		s.Error, s.Next, s.Kind = "", "", ""
	}
	if step := ops[op].reaches; step != "" {
		s.Step = step
	}
	s.Look()
}

// Look recomputes the derived fields.
func (s *Session) Look() {
	if s.Role == migration.Target {
		s.NeverRan = s.Gone && !s.Ran
		s.Alive = s.Step == workerapi.StepReleased && !s.Gone
	}
}

// Ended reports whether the session has reached a final step.
func (s *Session) Ended() bool { return s.Step == workerapi.StepDone || s.Step == workerapi.StepUndone }

// MayFail reports whether a failure of the session's work should be published. After a verdict it no longer matters.
func (s *Session) MayFail() bool {
	return s.Verdict == migration.Undecided && !s.Ended() && s.Step != workerapi.StepFailed
}

// Frozen records when the source's tree was frozen, by its host's clock. The zero time means that it runs.
func (s *Session) Frozen(at time.Time) { s.FrozenAt = at }

// Passed records the exit of the released tree's root: by signal if that is not 0, otherwise with code, which is nil if
// unknown.
func (s *Session) Passed(code *int, signal int) {
	s.Gone, s.ExitCode, s.ExitSignal, s.Filling = true, code, signal, nil
	s.Look()
}
