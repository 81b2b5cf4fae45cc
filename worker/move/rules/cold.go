package rules

import (
	"errors"

	"drover/internal/model/migration"
)

// A cold move has the phases and verdicts of a live one. Its source holds files instead of a tree, and so does its target
// until COMMIT. The target then starts the program behind a barrier that keeps its clients out. RECLAIM goes back to the
// source's files, so it is possible only until WriteServes, and the barrier falls only after that.

// ErrNoStart marks the failure of a cold move's start, after which the target gives its copy up.
var ErrNoStart = errors.New("its start has failed")

var (
	stopping = Program{WriteFreeze, Stop, TellFrozen}
	settling = Program{WriteHold, Settle, WriteHeld, TellHeld}

	tryStart     = Program{Start, Probe, Accept}
	serve        = Program{WriteServes, Serve, WriteRuled, TellReleased}
	restart      = Program{StopCopying, Unfence, Return, DropImages}
	dropFiles    = Program{Discard}
	giveUp       = Program{Discard, TellFailed}
	leaveStopped = Program{StopCopying, Leave, DropImages}
)

// Freezing returns the program that takes the source's tree out of service.
func (s *Session) Freezing() Program {
	if s.Cold {
		return stopping
	}
	return Freezing
}

// Rebuilding returns the program that makes the target ready for COMMIT once it has received everything.
func (s *Session) Rebuilding() Program {
	if s.Cold {
		return settling
	}
	return Rebuilding
}

// removing returns the program that removes a target's copy.
func (s *Session) removing() Program {
	if s.Cold {
		return dropFiles
	}
	return removeCopy
}

// releasingCold returns what COMMIT demands of a cold move's target.
func (s *Session) releasingCold() Program {
	switch {
	case s.Ran && s.Nothing: // the workload is this host's, whatever has become of its tree since
		return Program{WriteRuled, TellReleased}
	case s.Ran:
		return serve
	case s.Nothing, s.Gone:
		return Program{Deny}
	case s.Broken || !s.Holds: // it could not be removed when it failed
		return Program{Discard, TellFailed, Deny}
	}
	return join(tryStart, serve)
}

// takeUpCold is TakeUp for a cold move that has not ended. Files stay whole without a keeper, so only the journal says
// whether they are held.
func (s Session) takeUpCold(p *Past, f Found) TakenUp {
	s.Ran, s.Holds = p.serves, p.Frozen != nil || p.Held != nil
	s.Nothing, s.Gone = !f.Tree, !f.Tree
	switch {
	case s.Ran && s.Ruled:
		return s.takenUp("", Program{TellReleased})
	case s.Ran:
		return s.takenUp("", Program{TellHeld})
	case !f.Tree:
		return s.takenUp(NothingLeft, Program{TellFailed})
	case s.Role == migration.Source:
		return s.takeUpSource(p)
	case s.Holds:
		return s.takenUp("", Program{TellHeld})
	}
	return s.takenUp(BeforeHeld, giveUp)
}

// listedCold returns the programs in which a cold move differs.
func listedCold() []Named {
	source, target := migration.Source, migration.Target
	verdict := Program{WriteVerdict, TellVerdict}
	return []Named{
		{source, "cold: it copies, stops, sends", join(Copying, stopping, Staging)},
		{source, "cold: ABORT or RECLAIM", join(verdict, Program{EndWork}, restart, Program{TellUndone, WriteRuled})},
		{source, "cold: it is confirmed", join(Program{EndWork, WriteConfirm}, leaveStopped, Program{WriteConfirmed, TellDone})},
		{target, "cold: it receives", join(Receiving, settling)},
		{target, "cold: COMMIT", join(verdict, Program{AwaitWork}, tryStart, serve)},
		{target, "cold: the start fails", giveUp},
		{target, "live beside cold members: COMMIT", join(verdict, Program{AwaitWork}, releaseBesideCold)},
	}
}
