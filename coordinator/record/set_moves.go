package record

import (
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/labels"
	"drover/internal/model/migration"
)

// When a set moves, each member has a migration of its own, but the following
// steps are taken for all members in one log entry. The freeze, COMMIT and the end of probation wait until every member
// is ready for them. An ABORT or a RECLAIM of one member applies to all.

// applyToSet admits the migrations of all members, or none, and labels the members as one set.
func (a Admit) applyToSet(s *State, c meta) error {
	all := append([]Admit{a}, a.With...)
	label := labels.Set{api.SetLabel: s.setName(all)}
	var ids []migration.ID
	for i, one := range all {
		again := slices.ContainsFunc(all[:i], func(b Admit) bool { return b.Workload == one.Workload || b.Migration == one.Migration })
		if again || one.Source != a.Source || one.Target != a.Target || i > 0 && len(one.With) > 0 {
			return errs.New(errs.Invalid, "%s cannot move with %s: the members of a set differ, and have one source and one target", one.Workload, a.Workload)
		}
		if err := one.check(s); err != nil {
			return err
		}
		if err := s.Workloads[one.Workload].Labels.With(label).Check(); err != nil {
			return errs.New(errs.Invalid, "label %s as a member of a set: %w", one.Workload, err)
		}
		ids = append(ids, one.Migration)
	}
	for i, one := range all {
		one.admit(s, c)
		m, w := s.Migrations[one.Migration], s.Workloads[one.Workload]
		m.With, w.Labels = slices.Delete(slices.Clone(ids), i, i+1), w.Labels.With(label)
		if s.ordersSets() && m.Options.Rank > 0 {
			w.Rank = m.Options.Rank
		}
		s.Migrations[m.ID] = m
		s.put(w)
	}
	return nil
}

// Mates returns the migrations that share m's verdict and have not ended.
func (s *State) Mates(m Migration) (members []Migration) {
	for _, id := range m.With {
		if member, ok := s.Migrations[id]; ok && !member.Phase.Final() {
			members = append(members, member)
		}
	}
	return members
}

// ofOtherMembers returns the steps that the other members of m's set take in the same entry as t. waits is true if t has to
// wait for one of them.
func (t Step) ofOtherMembers(s *State, m Migration) (steps []Step, waits bool) {
	has := func(ev migration.Event) bool { return slices.Contains(t.Events, ev) }
	for _, member := range s.Mates(m) {
		switch {
		case has(migration.EvAbort), has(migration.EvReclaim) && !t.Alone:
			steps = append(steps, Step{
				Migration: member.ID, From: member.Phase, Epoch: s.Workloads[member.Workload].Epoch, Events: t.Events[len(t.Events)-1:],
				Reason: "it moves with " + m.Workload + ": " + t.Reason, Next: t.Next, Code: t.Code, Note: WithSet,
			})
		case !has(migration.EvFreeze) && !has(migration.EvCommit):
		case member.Ballot == nil:
			return nil, true
		default:
			steps = append(steps, *member.Ballot)
		}
	}
	return steps, false
}

// predictOnePause gives the migrations of a set its predicted pause. Each member pauses as long as the slowest.
func predictOnePause(all []Migration) {
	var longest time.Duration
	for _, m := range all {
		longest = max(longest, m.Predicted)
	}
	for i := range all {
		all[i].Predicted = longest
	}
}

// WithSet is the note of a verdict that a migration has got because of another member of its set. Records have it as
// a mark, so it must not change.
const WithSet = "with its set"

// passes records that a migration's target has survived probation. Probation ends once all members of its set have.
// entry is the evidence.
func (s *State) passes(m Migration, entry api.Transition) {
	m.Proven = &entry
	s.Migrations[m.ID] = m
	all := append(s.Mates(m), m)
	if slices.ContainsFunc(all, func(one Migration) bool { return one.Proven == nil }) {
		return
	}
	for _, one := range all {
		passed := *one.Proven
		passed.Index, passed.Term, passed.Time = entry.Index, entry.Term, entry.Time
		one.Passed, one.ProbationOver, one.Proven = &passed, true, nil
		s.Migrations[one.ID] = one
	}
}

// dissolve unlinks the committed migrations of a set, so that each finishes independently.
func (s *State) dissolve(id migration.ID) {
	m := s.Migrations[id]
	for _, one := range append(s.Mates(m), m) {
		one.With, one.Proven = nil, nil
		s.Migrations[one.ID] = one
	}
}

// SourceWaits reports whether the source must learn the verdict from the leader's order, and not by asking. The RECLAIM
// of a set comes while most of its trees still run on the target, and only the leader sees when they have ended.
func (m Migration) SourceWaits() bool { return m.Phase == migration.Reclaimed && len(m.With) > 0 }

// sourceIsGone reports whether the answers show that m's source may no longer hold its trees.
func (m Migration) sourceIsGone(answers []api.Answer) bool {
	return slices.ContainsFunc(answers, func(a api.Answer) bool {
		return a.Role == migration.Source && (a.Removed || a.Absent || !a.Silent.IsZero() || m.Rebooted(a.Role, a.Boot))
	})
}

// setCommitted reports whether a host has heard COMMIT, and none RECLAIM, for another member of m's set.
func (r *rebuilder) setCommitted(m *move) (committed bool) {
	all := r.moves()
	for _, id := range r.Migrations[m.Migration].With {
		member := all[id]
		if member != nil && member.heard(migration.Reclaim) {
			return false
		}
		committed = committed || member != nil && member.heard(migration.Commit)
	}
	return committed
}
