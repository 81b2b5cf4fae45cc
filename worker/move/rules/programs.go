package rules

import (
	"slices"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// What a session does by itself, before the verdict.
var (
	openSource = Program{WriteOpen, Lend, Connect, WriteOpened, TellOpen}
	openTarget = Program{WriteOpen, Reserve, WriteOpened, TellOpen}

	// Copying, Freezing and Staging are a source's work. Disarm comes first, while the tree runs, because systemd is
	// slow. The stream must not be finished before the journal records that the tree is held.
	Copying  = Program{Disarm, Copy}
	Freezing = Program{WriteFreeze, Dump, TellFrozen}
	Staging  = Program{WriteFrozen, SendRest, AwaitFrozen, Finish, TellStaged}

	// Receiving and Rebuilding are a target's work.
	Receiving  = Program{Receive, TellStaged}
	Rebuilding = Program{WriteHold, Restore, VouchFor, WriteHeld, TellHeld}
)

// Programs for verdicts and confirmations. Everything between two journal records can be repeated after a crash.
var (
	resumeTree = Program{StopCopying, AnswerNo, Unfence, Thaw, Return, DropImages}
	// A release is journaled before it is reported. Once reported, the source may be ended, so a restarted worker must
	// know not to kill the copy even if its keeper has died.
	releaseTree = Program{LetRun, Accept, SeeAlive, WriteRuled, TellReleased}
	// A cold member's failed start takes its whole set back, so no client may reach a live one until that is ruled out.
	releaseBesideCold = Program{AwaitServers, LetRun, AwaitCold, Accept, SeeAlive, WriteRuled, TellReleased}
	removeCopy        = Program{Refuse, Discard}
	// After COMMIT the files may be the newest, so only a verdict removes them.
	makeDead   = Program{Refuse, Kill, NoteDead}
	endSource  = Program{StopCopying, EndTree, Leave, DropImages}
	keepSource = Program{StopCopying, Leave} // the hold stays, and needs its images
	endTarget  = Program{DropImages}
)

// Outcome returns the final state of a session's tree.
func Outcome(r migration.Role, o workerapi.MoveOptions) (migration.FinalState, error) {
	if r == migration.Source {
		return o.SourceFinalState.Resolve(migration.OpMigrationDump)
	}
	return o.FinalState.Resolve(migration.OpRestore)
}

// Opening returns the program that opens a session.
func Opening(r migration.Role) Program {
	if r == migration.Source {
		return openSource
	}
	return openTarget
}

// carryOut returns the program for a verdict's action.
func (s *Session) carryOut(a act) Program {
	switch {
	case a == release && s.Cold:
		return join(Program{AwaitWork}, s.releasingCold())
	case a == release && s.Nothing:
		return Program{AwaitWork, Deny}
	case a == release && s.Broken && !s.Gone: // it was not ended when it failed
		return join(Program{AwaitWork}, makeDead, Program{Deny})
	case a == release && s.Ran && s.Gone && !s.Broken: // it ran and exited, but WriteRuled failed
		return Program{AwaitWork, WriteRuled, TellReleased}
	case a == release && (s.Broken || s.Gone || !s.Holds):
		return Program{AwaitWork, Deny}
	case a == release && s.Mixed:
		return join(Program{AwaitWork}, releaseBesideCold)
	case a == release:
		return join(Program{AwaitWork}, releaseTree)
	case a == undo:
		return join(Program{EndWork}, s.undoing(), Program{TellUndone, WriteRuled})
	}
	return Program{WriteRuled}
}

// undoing returns the program that restores the host to its state before the session.
func (s *Session) undoing() Program {
	switch {
	case s.Nothing && s.Role == migration.Target:
		return Program{Discard} // a tree that died in a reboot has left its files
	case s.Nothing:
		return Program{Return} // a tree that died in a reboot has left its service disarmed
	case s.Role == migration.Target:
		return s.removing()
	case s.Returned:
		return Program{StopCopying, DropImages}
	case s.Cold:
		return restart
	}
	return resumeTree // whether there is a hold is known only after EndWork
}

func join(parts ...Program) Program { return slices.Concat(parts...) }
