package record

import (
	"slices"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

// Resolve records and applies a person's decision about a host, if the migration is in phase From and the workload is
// at Epoch. The record checks only that the phase allows it; the proposer must check whether the host answers.
type Resolve struct {
	Migration migration.ID    `json:"migration"`
	From      migration.Phase `json:"from"`
	Epoch     migration.Epoch `json:"epoch"`
	Decision  api.Decision    `json:"decision"`
	Host      string          `json:"host"` // that By vouches for
	Reason    string          `json:"reason"`
	Answers   []api.Answer    `json:"answers,omitempty"`
}

func (Resolve) kind() Type        { return TypeResolve }
func (r Resolve) subject() string { return string(r.Migration) }

func (r Resolve) apply(s *State, c meta) error {
	if err := (api.ResolveRequest{Decision: r.Decision, Vouch: r.Host, Reason: r.Reason}).Check(); err != nil {
		return err
	}
	m, ok := s.Migrations[r.Migration]
	switch {
	case !ok:
		return unknown("migration", string(r.Migration))
	case m.Phase != r.From:
		return conflict("migration %s is %s, not %s", m.ID, m.Phase, r.From)
	case r.Host != m.Host(r.Decision.About()):
		return errs.New(errs.Invalid, "%s is vouched for, and the %s of %s is %s", r.Host, r.Decision.About(), m.ID, m.Host(r.Decision.About()))
	case m.vouched(r.Decision.About()):
		return conflict("host %s has been taken for dead already", r.Host)
	case !s.allows(m, r.Decision):
		return conflict("migration %s is %s: it does not wait for anybody to say that its %s", m.ID, m.Phase, r.Decision)
	}
	if events := r.events(m); len(events) > 0 {
		step := Step{Migration: m.ID, From: r.From, Epoch: r.Epoch, Events: events, Note: "on the word of " + c.by, Answers: r.Answers}
		if r.Decision == api.TargetIsDead {
			step.Reason = c.by + " vouches that host " + r.Host + " is fenced: " + r.Reason
			step.Alone = m.sourceIsGone(r.Answers)
		}
		if err := step.apply(s, c); err != nil {
			return err
		}
		m = s.Migrations[m.ID]
	} else if _, err := s.at(m.Workload, r.Epoch); err != nil {
		return err
	}
	entry := c.transition(m.Phase, s.Workloads[m.Workload], "", r.Answers)
	if r.Decision != api.TargetIsDead && m.reclaimable() { // the source's tree will never resume
		s.dissolve(m.ID) // the decision does not apply to the rest of the set
		m = s.Migrations[m.ID]
		entry.Note = probationOver
		m.Passed, m.ProbationOver = &entry, true
	}
	m.waitsNoMore()
	m.Resolutions = append(slices.Clip(m.Resolutions), api.Resolution{
		Decision: r.Decision, Host: r.Host, By: c.by, Reason: r.Reason, Phase: r.From, Time: c.time, Index: c.index, Term: c.term, Answers: entry.Answers,
	})
	s.Migrations[m.ID] = m
	return nil
}

// events returns the events that the decision triggers, or none if it only ends a wait.
func (r Resolve) events(m Migration) []migration.Event {
	switch {
	case r.Decision == api.TargetIsDead && m.reclaimable():
		return []migration.Event{migration.EvReclaim}
	case r.Decision != api.TargetIsDead && m.Phase == migration.Committed:
		return []migration.Event{migration.EvReleased}
	}
	return nil
}

// reclaimed reports whether r is the decision that caused a RECLAIM. It assumes that the migration has this verdict.
func reclaimed(r api.Resolution) bool {
	return r.Decision == api.TargetIsDead && (r.Phase == migration.Committed || r.Phase == migration.Released)
}

// allows reports whether a decision applies to the migration's phase.
func (s *State) allows(m Migration, d api.Decision) bool {
	switch d {
	case api.TargetIsDead:
		return m.Phase.Decided() && !m.Phase.Final()
	case api.TargetIsAlive:
		return m.reclaimable()
	case api.SourceIsDead:
		return m.Phase == migration.Aborted || m.Phase == migration.Reclaimed || m.Phase == migration.Released && m.ProbationOver || m.reclaimable() && s.resolvesSourcesInProbation()
	}
	return false
}

// reclaimable reports whether the source is still held according to the record, and so can get the workload back if the
// target's tree is dead.
func (m Migration) reclaimable() bool {
	return m.Phase == migration.Committed || m.Phase == migration.Released && !m.ProbationOver
}

// vouched reports whether a person has declared the copy on the host with that role dead.
func (m Migration) vouched(r migration.Role) bool {
	return slices.ContainsFunc(m.Resolutions, func(x api.Resolution) bool { return x.Decision != api.TargetIsAlive && x.Decision.About() == r })
}

// KeepsSource reports whether the source's tree is kept when the migration ends, because the target's has died: the
// leader has seen that, or a person has chosen the target's files.
func (m Migration) KeepsSource() bool {
	return m.Crash.Code != "" || slices.ContainsFunc(m.Resolutions, func(r api.Resolution) bool { return r.Decision == api.SourceIsDead })
}

// Fenced reports whether a person has declared the host with that role dead. It is false if the host was answering at
// that time, so that the host is still told the outcome.
func (m Migration) Fenced(r migration.Role) bool {
	return m.vouched(r) && !slices.ContainsFunc(m.Resolutions, func(x api.Resolution) bool {
		return x.Decision.About() == r && slices.ContainsFunc(x.Answers, func(a api.Answer) bool { return a.Role == r && a.Silent.IsZero() && !a.Removed })
	})
}
