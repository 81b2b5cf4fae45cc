package rules

import (
	"slices"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// Found is what a restarted worker finds of a migration on its host.
type Found struct {
	Tree bool // the source tree or the reservation exists
	Hold bool // the keeper holds the tree
}

// TakenUp is a recovered session and the program to run for it.
type TakenUp struct {
	Session Session
	Program Program
	Why     Why // the reason, if the program reports a failure
}

// Why is the reason why a recovered session cannot continue.
type Why string

const (
	NothingLeft  Why = "nothing of it is here: it was never begun, or the host has been restarted"
	HoldGone     Why = "the keeper has lost its hold; the tree stays frozen until the verdict"
	WhileSending Why = "the worker was restarted while it sent the rest"
	WhileCopying Why = "the worker was restarted while it copied; the tree runs on"
	ReleaseLost  Why = "the keeper has lost its hold just when the tree was released, and the copy was killed"
	BeforeHeld   Why = "the worker was restarted before the tree was held; nothing of it has run here"
)

// TakeUp recovers a session after a worker restart. It makes no new decisions: a held tree without a verdict stays
// held, a source that had not frozen its tree returns it, and a target that had not restored its tree discards the
// reservation. The caller then redelivers any verdict that was not carried out.
func TakeUp(p *Past, f Found) TakenUp {
	s := New(p.Req)
	s.Verdict, s.Ruled, s.Ran = p.Ruling.Verdict, p.ruled, p.committed // Commit is journaled before the release
	s.Holds = f.Hold
	if p.Frozen != nil {
		s.FrozenAt, s.HoldBroken = p.Frozen.At, p.Frozen.Broken
	}
	over := p.Over()
	switch {
	case over == workerapi.StepDone:
		s.Nothing, s.Gone = true, true
		return TakenUp{Session: s, Program: Program{TellDone}}
	case over == workerapi.StepUndone:
		s.Nothing, s.Gone = true, true
		return TakenUp{Session: s, Program: Program{TellUndone}}
	case s.Cold:
		return s.takeUpCold(p, f)
	case !f.Tree:
		// Any copy here is dead: a reboot ended it, or the previous worker did and died before recording that.
		s.Nothing, s.Gone = true, true
		return s.takenUp(NothingLeft, Program{NoteDead, TellFailed})
	case s.Role == migration.Source:
		return s.takeUpSource(p)
	}
	return s.takeUpTarget(p)
}

func (s Session) takenUp(why Why, p Program) TakenUp {
	s.Broken = why != ""
	return TakenUp{Session: s, Program: p, Why: why}
}

// Again returns the part of a source's failed recovery program to retry. It returns nil after an Abort or Reclaim,
// whose own program is retried and may conflict with this one.
func (s *Session) Again(p Program) Program {
	if s.Ended() || s.Returned || s.Verdict == migration.Abort || s.Verdict == migration.Reclaim {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p), func(op Op) bool { return op == TellFailed })
}

func (s Session) takeUpSource(p *Past) TakenUp {
	switch {
	case s.Verdict == migration.Commit:
		return s.takenUp("", Program{TellStaged})
	case p.Frozen != nil && !s.Holds:
		// The target may have a complete copy, so the tree must not run before the verdict, even without a hold.
		return s.takenUp(HoldGone, Program{Freeze, Fence, TellFailed})
	case p.Frozen != nil:
		s.SendsNoMore = true
		return s.takenUp("", Program{TellFrozen})
	case p.freezing && s.Holds:
		return s.takenUp(WhileSending, Program{TellFailed})
	}
	return s.takenUp(WhileCopying, join(s.undoing(), Program{TellFailed}))
}

func (s Session) takeUpTarget(p *Past) TakenUp {
	switch {
	case s.Verdict == migration.Commit && s.Ruled:
		return s.takenUp("", Program{SeeAlive, TellReleased})
	case p.Held != nil && s.Holds:
		return s.takenUp("", Program{TellHeld})
	case s.Verdict == migration.Commit:
		// The copy may have run. The source is still held, because no release was reported.
		return s.takenUp(ReleaseLost, join(makeDead, Program{TellFailed}))
	}
	return s.takenUp(BeforeHeld, join(s.failing(p.Held != nil), Program{TellFailed}))
}
