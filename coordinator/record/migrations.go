package record

import (
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// Admit starts a migration if the workload is still as the proposer saw it and has no other active migration.
type Admit struct {
	Migration  migration.ID          `json:"migration"`
	Workload   string                `json:"workload"`
	Source     string                `json:"source"`
	Target     string                `json:"target"`
	Epoch      migration.Epoch       `json:"epoch"`
	SourceBoot string                `json:"source_boot,omitempty"`
	TargetBoot string                `json:"target_boot,omitempty"`
	Options    workerapi.MoveOptions `json:"options"`
	Plan       string                `json:"plan,omitempty"`
	Deadline   time.Time             `json:"deadline"`
	Findings   []workerapi.Finding   `json:"findings,omitempty"`
	// Found are the volumes that were found for this move. They replace those of the last one in the workload's spec.
	Found []string `json:"found,omitempty"`
	// With are the other members of its set, which get the same verdict.
	With []Admit `json:"with,omitempty"`
	// Request is Migration.Request. Repeats is the workload's migration whose repeat is due, and which this one follows.
	Request *api.MigrateRequest `json:"request,omitempty"`
	Repeats migration.ID        `json:"repeats,omitempty"`
}

func (Admit) kind() Type        { return TypeAdmit }
func (a Admit) subject() string { return string(a.Migration) }

func (a Admit) apply(s *State, c meta) error {
	if len(a.With) > 0 {
		return a.applyToSet(s, c)
	}
	if err := a.check(s); err != nil {
		return err
	}
	a.admit(s, c)
	return nil
}

func (a Admit) check(s *State) error {
	if err := a.Migration.Valid(); err != nil {
		return err
	}
	if _, ok := s.Migrations[a.Migration]; ok {
		return conflict("migration %s is in the record already", a.Migration)
	}
	w, ok := s.Workloads[a.Workload]
	target, known := s.Hosts[a.Target]
	switch {
	case !ok:
		return unknown("service", a.Workload)
	case !known:
		return unknown("host", a.Target)
	case a.Source == a.Target:
		return errs.New(errs.Invalid, "%s is on %s already", a.Workload, a.Target)
	case w.Migration != "":
		return conflict("%s is being migrated already, by %s", a.Workload, w.Migration).WithNext("drover watch %s", w.Migration)
	case w.Owner != a.Source:
		return conflict("%s is on %s, not on %s", a.Workload, w.Owner, a.Source)
	case w.Epoch != a.Epoch:
		return conflict("%s is at epoch %d, not %d", a.Workload, w.Epoch, a.Epoch)
	case w.Life != Started:
		return conflict("%s is %s: only a service that lives can be moved", a.Workload, w.Life)
	case a.Repeats != "" && !s.Migrations[a.Repeats].Repeat.Due:
		return conflict("migration %s is not to be repeated", a.Repeats)
	case target.Cordoned && !s.TakesBack(a.Plan, a.Workload, a.Target):
		return conflict("host %s is cordoned", a.Target).WithNext("drover uncordon %s", a.Target)
	}
	return s.GroupAllows(w)
}

func (a Admit) admit(s *State, c meta) {
	w := s.Workloads[a.Workload]
	s.Migrations[a.Migration] = Migration{
		ID: a.Migration, Workload: a.Workload, Source: a.Source, Target: a.Target, SourceBoot: a.SourceBoot, TargetBoot: a.TargetBoot,
		Epoch: a.Epoch, Phase: migration.Admitted, Options: a.Options, Plan: a.Plan, By: c.by, Deadline: a.Deadline, Findings: a.Findings,
		Transitions: []api.Transition{c.transition(migration.Admitted, w, "", nil)}, Request: a.Request, Repeats: a.Repeats,
	}
	if a.Repeats != "" {
		s.setRepeat(a.Repeats, api.Repeat{Migration: a.Migration})
	}
	w.Migration = a.Migration
	w.Spec = w.Spec.WithFound(a.Found)
	s.put(w)
}

// Step applies one or more events to a migration, if it is in phase From and the workload is at Epoch.
type Step struct {
	Migration migration.ID       `json:"migration"`
	From      migration.Phase    `json:"from"`
	Epoch     migration.Epoch    `json:"epoch"` // the workload's as the proposer knows it; a verdict is refused at any other
	Events    []migration.Event  `json:"events"`
	Note      string             `json:"note,omitempty"`         // for the last transition
	Reason    string             `json:"reason,omitempty"`       // abort, reclaim: why
	Next      string             `json:"next,omitempty"`         // abort, reclaim: what to do about it
	Code      string             `json:"code,omitempty"`         // of Reason
	Predicted time.Duration      `json:"predicted_ns,omitempty"` // freeze: the blackout that the source expects
	Expected  workerapi.Expected `json:"expected,omitzero"`      // freeze: its parts
	Blackout  time.Duration      `json:"blackout_ns,omitempty"`  // released: as it was measured
	Answers   []api.Answer       `json:"answers,omitempty"`      // the hosts' reports to the proposer

	Copied api.Copied `json:"copied,omitzero"` // freeze: by the rounds so far
	Pause  api.Pause  `json:"pause,omitzero"`  // released: the longest steps of Blackout
	// Alone limits a RECLAIM to this member of a set. The other members' migrations then finish independently.
	Alone bool `json:"alone,omitempty"`
	// Faults come with the end of a committed migration.
	Faults []reason.Reason `json:"faults,omitempty"`
	// NotLive comes with the end of a rollback, if a host has said workerapi.SessionState.NotLive.
	NotLive bool `json:"not_live,omitempty"`
}

func (Step) kind() Type        { return TypeStep }
func (t Step) subject() string { return string(t.Migration) }

func (t Step) apply(s *State, c meta) error {
	m, w, err := t.result(s, c)
	if err != nil {
		return err
	}
	before := s.Migrations[m.ID]
	others, waits := t.ofOtherMembers(s, before)
	if waits {
		before.Ballot = &t
		s.Migrations[m.ID] = before
		return nil
	}
	moves, workloads := []Migration{m}, []Workload{w}
	for _, other := range others {
		m, w, err := other.result(s, c)
		if err != nil {
			return err
		}
		moves, workloads = append(moves, m), append(workloads, w)
	}
	if slices.Contains(t.Events, migration.EvFreeze) && s.predictsPausesOfSets() {
		predictOnePause(moves)
	}
	if t.mayBeRepeated(moves) {
		for i := range moves {
			moves[i].Repeat.Due = true
		}
	}
	for i, m := range moves {
		s.Migrations[m.ID] = m
		s.put(workloads[i])
	}
	if t.Alone && m.Phase == migration.Reclaimed {
		s.dissolve(m.ID)
	}
	if m.Phase.Final() {
		moveHistory(s.Migrations).prune()
	}
	return nil
}

// result returns the migration and its workload after the step, and changes nothing.
func (t Step) result(s *State, c meta) (m Migration, w Workload, err error) {
	m, ok := s.Migrations[t.Migration]
	if !ok {
		return m, w, unknown("migration", string(t.Migration))
	}
	w, ok = s.Workloads[m.Workload]
	switch {
	case m.Phase != t.From:
		return m, w, conflict("migration %s is %s, not %s", m.ID, m.Phase, t.From)
	case !ok || w.Migration != m.ID:
		return m, w, conflict("migration %s is not the one under way for %s", m.ID, m.Workload)
	case w.Epoch != t.Epoch:
		return m, w, conflict("%s is at epoch %d, not %d", w.Name, w.Epoch, t.Epoch)
	case len(t.Events) == 0:
		return m, w, errs.New(errs.Invalid, "a step of migration %s has no event", m.ID)
	}
	m.Transitions = slices.Clip(m.Transitions) // so that append does not write into an array shared with clones
	for i, ev := range t.Events {
		to, err := migration.Next(m.Phase, ev)
		if err != nil {
			return m, w, err
		}
		if ev == migration.EvReclaim && m.ProbationOver {
			return m, w, conflict("migration %s cannot be reclaimed: probation is over and the source may be dead", m.ID)
		}
		m, w = t.effect(ev, m, w)
		tr := c.transition(to, w, "", nil)
		if i == len(t.Events)-1 {
			tr = c.transition(to, w, t.Note, t.Answers)
		}
		m.Phase, m.Transitions = to, append(m.Transitions, tr)
	}
	m.waitsNoMore()
	w.Since = c.time
	if m.Phase == migration.Done {
		w.Drained = s.drainedAfter(m, w)
	}
	m.Ballot, m.Proven = nil, nil
	return m, w, nil
}

// transition returns a migration's record of one log entry. w is the workload after that entry.
func (c meta) transition(to migration.Phase, w Workload, note string, answers []api.Answer) api.Transition {
	answers = slices.Clone(answers[:min(len(answers), api.MaxAnswers)])
	for i := range answers {
		answers[i].Error = strings.ToValidUTF8(answers[i].Error[:min(len(answers[i].Error), api.MaxAnswerError)], "")
	}
	return api.Transition{Phase: to, Time: c.time, Index: c.index, Term: c.term, By: c.by, Note: note, Owner: w.Owner, Epoch: w.Epoch, Answers: answers}
}

// effect applies what an event changes besides the phase. It is the only place where a migration changes ownership.
func (t Step) effect(ev migration.Event, m Migration, w Workload) (Migration, Workload) {
	switch ev {
	case migration.EvCommit:
		w.Owner, w.Epoch = m.Target, w.Epoch+1
	case migration.EvReclaim:
		w.Owner, w.Epoch = m.Source, w.Epoch+1
		m.Reason, m.Next, m.Code = t.Reason, t.Next, t.Code
	case migration.EvAbort:
		m.Reason, m.Next, m.Code = t.Reason, t.Next, t.Code
	case migration.EvFreeze:
		m.Predicted, m.Expected, m.Copied = t.Predicted, t.Expected, t.Copied
	case migration.EvReleased:
		m.Blackout, m.Pause = t.Blackout, t.Pause
	case migration.EvConfirm, migration.EvUndone:
		w.Migration, m.NotLive, m.Faults = "", t.NotLive, t.Faults
	}
	return m, w
}

// Bandwidth sets a migration's copy bandwidth.
type Bandwidth struct {
	Migration      migration.ID `json:"migration"`
	BytesPerSecond int64        `json:"bytes_per_second"` // 0 is no limit
}

func (Bandwidth) kind() Type        { return TypeBandwidth }
func (b Bandwidth) subject() string { return string(b.Migration) }

func (b Bandwidth) apply(s *State, _ meta) error {
	m, ok := s.Migrations[b.Migration]
	switch {
	case !ok:
		return unknown("migration", string(b.Migration))
	case m.Phase != migration.Admitted && m.Phase != migration.Copying:
		return conflict("migration %s is %s: only its copying is limited", m.ID, m.Phase)
	case b.BytesPerSecond < 0:
		return errs.New(errs.Invalid, "a bandwidth of %d bytes a second is not possible", b.BytesPerSecond)
	}
	if m.Options.Bandwidth = b.BytesPerSecond; b.BytesPerSecond == 0 {
		m.Options.Bandwidth = workerapi.Unlimited // 0 would select the policy's limit
	}
	s.Migrations[m.ID] = m
	return nil
}

// Note records what an active migration waits for, or that its probation is over. After probation the source may be
// told to end its tree, and RECLAIM is refused.
type Note struct {
	Migration     migration.ID    `json:"migration"`
	Phase         migration.Phase `json:"phase"`
	Note          string          `json:"note"`
	ProbationOver bool            `json:"probation_over,omitempty"`
	Answers       []api.Answer    `json:"answers,omitempty"` // the hosts' reports at the end of probation
	Code          string          `json:"code,omitempty"`    // of Note
	Since         time.Time       `json:"since,omitzero"`    // when that wait began
	// Crash comes with ProbationOver if the target's copy is dead.
	Crash reason.Reason `json:"crash,omitzero"`
}

// probationOver is the text of the log entry that ends probation.
const probationOver = "probation over: the source may be told to end its tree"

func (Note) kind() Type        { return TypeNote }
func (n Note) subject() string { return string(n.Migration) }

func (n Note) apply(s *State, c meta) error {
	m, ok := s.Migrations[n.Migration]
	switch {
	case !ok:
		return unknown("migration", string(n.Migration))
	case m.Phase != n.Phase:
		return conflict("migration %s is %s, not %s", m.ID, m.Phase, n.Phase)
	case n.ProbationOver && m.Phase != migration.Released:
		return conflict("migration %s is %s: it has no probation to end", m.ID, m.Phase)
	}
	m.Note, m.NoteCode, m.NoteSince = n.Note, n.Code, n.Since
	if n.ProbationOver && !m.ProbationOver {
		m.Crash = n.Crash
	}
	s.Migrations[m.ID] = m
	if n.ProbationOver && !m.ProbationOver {
		s.passes(m, c.transition(m.Phase, s.Workloads[m.Workload], probationOver, n.Answers))
	}
	return nil
}
