package moves

import (
	"cmp"
	"slices"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// This file decides what follows the death of the target's tree between COMMIT and the end of probation. A RECLAIM goes
// back to the source's files, so it must lose nothing on disk. Otherwise the target's files are the truth, and the
// workload starts again on them. If they may be incomplete, neither host has all, and a person decides.

// stakes is what the spec of a workload says about the end of its tree in probation.
type stakes struct {
	// Files says that it, or another member of its set, keeps files.
	Files bool
	// Transient is the trait of that name. Its manager knows how the tree has ended, even if the worker does not.
	Transient bool
}

func stakesOf(s *record.State, m record.Migration) stakes {
	keepsFiles := func(of record.Migration) bool { return s.Workloads[of.Workload].Spec.KeepsFiles() }
	return stakes{
		Files:     keepsFiles(m) || slices.ContainsFunc(s.Mates(m), keepsFiles),
		Transient: s.Workloads[m.Workload].Spec.Traits().Transient,
	}
}

// losesNothing reports whether it is proven that going back to the source loses nothing on disk.
func (v *View) losesNothing() bool {
	said := v.Target.Session
	switch {
	case !v.stakes.Files, v.cold(): // a cold move's only proof of death says that no client could reach the program
		return true
	case said.NeverRan && len(v.Migration.With) == 0:
		return true
	}
	return said.Unchanged
}

// afterDeath returns the actions for a target whose tree has ended as proof says.
func (v *View) afterDeath(proof reason.Reason) []Action {
	m, t := v.Migration, v.Target
	switch {
	case v.losesNothing():
		return v.goBack(proof)
	case m.Proven != nil:
		return append(v.tellSource(), v.waitForMembers("have passed probation"))
	case t.Known && t.Session.FilesOnDisk() && t.Session.Verdict == migration.Commit:
		return v.stay(proof)
	}
	acts := v.tellSource()
	switch {
	case !t.Absent && (!t.Known || t.Rebooted && t.step() != workerapi.StepFailed): // it has not reported since its boot
		acts = append(acts, Action{Do: Look, Role: migration.Target})
		return append(acts, v.waitForProof("%s: %s keeps its copy held until it is known what %s has left there", proof.Text, m.Source, m.Workload)...)
	case !t.Absent && t.Session.Verdict != migration.Commit:
		return append(acts, Action{Do: Decide, Role: migration.Target, Verdict: migration.Commit, Epoch: m.Epoch + 1}, Action{Do: Look, Role: migration.Target})
	case !t.Absent && t.Session.Files == "" && t.Session.Filling != nil:
		return append(acts, v.waitForFiles()...)
	}
	return append(acts, v.wait(reason.New(reason.WaitsForDecision,
		"%s; clients may have been told of writes there, which going back to %s loses, but the files of %s on %s may be incomplete",
		proof.Text, m.Source, m.Workload, m.Target).WithCommand("decide with drover resolve %s", m.ID))...)
}

// stay ends the probation of a dead tree. The target then starts the workload again, and the source keeps its tree.
func (v *View) stay(proof reason.Reason) []Action {
	m := v.Migration
	if m.Phase == migration.Committed {
		return v.released()
	}
	proof.Text += "; going back would lose what may have been written there"
	proof.Since = v.Now
	crash := proof.WithCommand("drover show %s says whether it runs again, and drover logs %[1]s why it ended", m.Workload)
	return append(v.tellSource(), Action{Do: Record, Change: record.Note{
		Migration: m.ID, Phase: m.Phase, ProbationOver: true, Answers: v.answers(), Crash: crash,
	}})
}

// goBack resumes the source. It stays held until a person decides if the tree may have served beyond a probation whose end
// only a lost record knew.
func (v *View) goBack(proof reason.Reason) []Action {
	m := v.Migration
	if m.Reconstructed() && proof.Code != reason.NeverRan && !v.cold() {
		return v.wait(reason.New(reason.WaitsForDecision, "%s; the record of this move was lost, so %s may have served there long after its probation: going back to %s loses all that it has done since the move",
			proof.Text, m.Workload, m.Source).WithCommand("decide with drover resolve %s", m.ID))
	}
	next := "its output on " + m.Target + " is discarded with that copy; the journal there has what the worker and the kernel have seen: journalctl -e"
	if proof.Code == reason.HostRebooted {
		next = "the journal of " + m.Target + " may say why it has gone down: journalctl -e --boot=-1"
	}
	if v.cold() {
		next = cmp.Or(v.Target.Session.Next, next)
	}
	return v.reclaim(record.Step{Events: []migration.Event{migration.EvReclaim}, Reason: proof.Text, Code: proof.Code, Next: next})
}

// afterUnknownEnd returns the actions for a released tree that has ended without an exit status. It may have finished its
// work, which the source would repeat.
func (v *View) afterUnknownEnd() []Action {
	m := v.Migration
	if !v.losesNothing() {
		return v.afterDeath(reason.New(reason.FailedOnTarget, "the service has ended on %s, and it is not known how", m.Target))
	}
	return append(v.tellSource(), v.wait(reason.New(reason.WaitsForDecision, "%s has ended on %s, and it is not known how: %s keeps its copy held, which may do the same work again",
		m.Workload, m.Target, m.Source).WithCommand("decide with drover resolve %s", m.ID))...)
}

func (v *View) waitForFiles() []Action {
	m := v.Migration
	return v.wait(reason.New(reason.WaitsForFiles, "%s is still writing the files of %s to its disks: the source stays held until it has", m.Target, m.Workload))
}
