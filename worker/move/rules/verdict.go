package rules

import (
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// act is what a verdict demands of a session.
type act int

const (
	nothing act = iota // it has been done already
	note               // source, commit: only record it; the tree stays held
	release            // target, commit: the tree may run
	undo               // abort and reclaim, both roles
)

// Brings returns the epoch of verdict v for a migration that was admitted at epoch e.
func Brings(v migration.Verdict, e migration.Epoch) migration.Epoch {
	switch v {
	case migration.Commit:
		return e + 1
	case migration.Reclaim:
		return e + 2
	}
	return e
}

// Decide returns the program for verdict v, which journals it before acting. Each delivery repeats the program until it
// has succeeded; after that the program is empty. Only a Reclaim may follow a Commit; any other change, or an
// impossible verdict, is refused.
func (s *Session) Decide(v migration.Verdict, epoch migration.Epoch) (Program, error) {
	a, err := s.rule(v, epoch)
	if err != nil || a == nothing {
		return nil, err
	}
	p := s.carryOut(a)
	if s.Verdict != v {
		p = join(Program{WriteVerdict, TellVerdict}, p)
	}
	return p, nil
}

func (s *Session) rule(v migration.Verdict, epoch migration.Epoch) (act, error) {
	if v != migration.Commit && v != migration.Abort && v != migration.Reclaim {
		return nothing, errs.New(errs.Invalid, "%q is not a valid verdict on migration %s", string(v), s.Migration)
	}
	if want := Brings(v, s.Epoch); epoch != want {
		return nothing, errs.New(errs.Conflict, "verdict %s on migration %s came with epoch %s, expected %s", v, s.Migration, epoch, want)
	}
	switch {
	case s.Verdict == v && s.Ruled:
		return nothing, nil
	case s.Verdict == v, s.Verdict == migration.Undecided:
	case s.Verdict == migration.Commit && v == migration.Reclaim && s.Step != workerapi.StepDone:
	default:
		return nothing, errs.New(errs.Conflict, "migration %s of %s has had the verdict %s here: it cannot have %s", s.Migration, s.Workload, s.Verdict, v)
	}
	if v != migration.Commit {
		return undo, nil
	}
	return s.ruleCommit()
}

func (s *Session) ruleCommit() (act, error) {
	if s.Role == migration.Source {
		if s.FrozenAt.IsZero() {
			return nothing, errs.New(errs.Conflict, "migration %s of %s cannot be committed: its source is %s and has not been frozen", s.Migration, s.Workload, s.Step)
		}
		return note, nil
	}
	switch s.Step {
	case workerapi.StepHeld, workerapi.StepReleased:
		return release, nil
	case workerapi.StepFailed:
		return release, nil // accept the verdict; the release then reports the failure
	}
	return nothing, errs.New(errs.Conflict, "migration %s of %s cannot be committed: its target is %s, not held", s.Migration, s.Workload, s.Step)
}

// Confirm returns the program that ends a committed session. It is empty if the session has ended.
func (s *Session) Confirm(epoch migration.Epoch) (Program, error) {
	if want := Brings(migration.Commit, s.Epoch); epoch != want {
		return nil, errs.New(errs.Conflict, "confirmation of migration %s came with epoch %s, expected %s", s.Migration, epoch, want)
	}
	switch {
	case s.Step == workerapi.StepDone:
		return nil, nil
	case s.Verdict != migration.Commit:
		return nil, errs.New(errs.Conflict, "migration %s of %s cannot be confirmed: its verdict here is %q", s.Migration, s.Workload, string(s.Verdict))
	case s.Role == migration.Target && s.Step != workerapi.StepReleased && !s.Gone: // a dead copy stays if its files are the newest
		return nil, errs.New(errs.Conflict, "migration %s of %s cannot be confirmed: its target is %s, not released", s.Migration, s.Workload, s.Step)
	}
	end := endSource
	switch {
	case s.Nothing && s.Role == migration.Source && s.Final == migration.Dead && !s.Kept:
		end = Program{Leave} // a tree that died in a reboot has left its files
	case s.Nothing && (s.Role == migration.Source || s.Cold):
		end = nil
	case s.Role == migration.Target:
		end = endTarget
	case s.Cold:
		end = leaveStopped
	case s.Kept:
		end = keepSource
	}
	// EndWork stops a source that still waits for a lost acknowledgement of its stream.
	return join(Program{EndWork, WriteConfirm}, end, Program{WriteConfirmed, TellDone}), nil
}

// Keep makes the confirmation of a committed source keep its tree, or the files of one that has died in a reboot. It
// changes nothing if the move leaves the tree stopped anyway.
func (s *Session) Keep(epoch migration.Epoch) error {
	if s.Role != migration.Source {
		return errs.New(errs.Conflict, "this is the target of migration %s: there is no source to keep", s.Migration)
	}
	if _, err := s.Confirm(epoch); err != nil {
		return err
	}
	s.Kept = !s.Ended() && !s.Cold && s.Final == migration.Dead
	return nil
}

// CutOver checks that the source may freeze its tree now.
func (s *Session) CutOver(epoch migration.Epoch) error {
	switch {
	case s.Role != migration.Source:
		return errs.New(errs.Conflict, "this is the target of migration %s: there is nothing to freeze", s.Migration)
	case s.DryRun:
		return errs.New(errs.Conflict, "%s is a dry run: nothing is frozen in it", s.Migration)
	case epoch != s.Epoch:
		return errs.New(errs.Conflict, "cut-over of migration %s came with epoch %s, expected %s", s.Migration, epoch, s.Epoch)
	case s.Verdict != migration.Undecided && s.Verdict != migration.Commit:
		return errs.New(errs.Conflict, "migration %s of %s has had the verdict %s", s.Migration, s.Workload, s.Verdict)
	}
	switch s.Step {
	case workerapi.StepReady, workerapi.StepFrozen, workerapi.StepStaged, workerapi.StepDone:
		return nil
	case workerapi.StepFailed:
		return errs.New(errs.Failed, "migration %s of %s has failed: %s", s.Migration, s.Workload, s.Error)
	}
	return errs.New(errs.Conflict, "migration %s of %s is not ready to freeze: its source is %s", s.Migration, s.Workload, s.Step)
}

// Learn translates the record's phase for a session that no leader has contacted. It returns the verdict (or
// Undecided), its epoch, and whether it has been confirmed.
func (s *Session) Learn(phase migration.Phase) (v migration.Verdict, epoch migration.Epoch, confirmed bool) {
	v = phase.Verdict()
	// ROLLED_BACK follows both an abort and a reclaim. A local Commit shows that it was a reclaim.
	if phase == migration.RolledBack && s.Verdict == migration.Commit {
		v = migration.Reclaim
	}
	return v, Brings(v, s.Epoch), phase == migration.Done
}

// MayOpen checks that a session may be opened. boot is the host's boot id, newest the workload's latest known epoch,
// and busy its other active migration, if any.
func MayOpen(req workerapi.OpenRequest, boot string, newest migration.Epoch, busy migration.ID) error {
	if req.Boot != "" && boot != "" && req.Boot != boot {
		return errs.New(errs.Conflict, "this host has rebooted since migration %s was admitted", req.Migration).WithNext("migrate again")
	}
	if req.Epoch < newest {
		return errs.New(errs.Conflict, "migration %s of %s comes with epoch %s, but this host has seen %s", req.Migration, req.Spec.Name, req.Epoch, newest)
	}
	if busy != "" {
		return errs.New(errs.Conflict, "%s is already part of migration %s here", req.Spec.Name, busy).
			WithNext("wait for it or abort it: drover abort %s", busy)
	}
	return nil
}
