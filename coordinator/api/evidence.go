package api

import (
	"cmp"
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// Answer is a host's latest report on its session at the time that a log entry was proposed.
type Answer struct {
	Host  string         `json:"host"`
	Role  migration.Role `json:"role"`
	Heard time.Time      `json:"heard,omitzero"` // by the proposer's clock; zero if the host had not reported
	Boot  string         `json:"boot,omitempty"` // the host's boot id; "" if this leader had not received it
	// Silent is when the host stopped answering, or zero. Removed is set if it was no longer in the record, and Absent
	// if it did not know the session.
	Silent  time.Time `json:"silent,omitzero"`
	Removed bool      `json:"removed,omitempty"`
	Absent  bool      `json:"absent,omitempty"`

	Step       workerapi.Step    `json:"step,omitempty"`
	Verdict    migration.Verdict `json:"verdict,omitempty"` // that the host knew
	Digest     string            `json:"digest,omitempty"`
	FrozenAt   time.Time         `json:"frozen_at,omitzero"`   // source: its clock when the tree was frozen
	ReleasedAt time.Time         `json:"released_at,omitzero"` // target: its clock when the tree's first instruction could run
	Alive      bool              `json:"alive,omitempty"`      // target: the released tree ran
	ExitSignal int               `json:"exit_signal,omitempty"`
	NeverRan   bool              `json:"never_ran,omitempty"`
	Error      string            `json:"error,omitempty"` // at most MaxAnswerError bytes
	// HoldBroken is the source's workerapi.SessionState.HoldBroken.
	HoldBroken time.Time `json:"hold_broken,omitzero"`
	// Unchanged is workerapi.SessionState.Unchanged.
	Unchanged bool `json:"unchanged,omitempty"`
}

// Take copies a session's state into the answer. It keeps an earlier error.
func (a *Answer) Take(st workerapi.SessionState) {
	a.Step, a.Verdict, a.Digest, a.FrozenAt, a.ReleasedAt = st.Step, st.Verdict, st.Digest, st.FrozenAt, st.ReleasedAt
	a.Alive, a.ExitSignal, a.NeverRan, a.Error = st.Alive, st.ExitSignal, st.NeverRan, cmp.Or(a.Error, st.Error)
	a.HoldBroken = st.HoldBroken
	a.Unchanged = st.Unchanged
}

// Limits of the answers stored with an entry.
const (
	MaxAnswers     = 2
	MaxAnswerError = 200
)

// Evidence holds a migration's log entries, in order, and the conclusions from them.
type Evidence struct {
	Migration  migration.ID      `json:"migration"`
	Workload   string            `json:"workload"`
	Source     string            `json:"source"`
	Target     string            `json:"target"`
	SourceBoot string            `json:"source_boot,omitempty"` // boot ids at admission
	TargetBoot string            `json:"target_boot,omitempty"`
	By         string            `json:"by,omitempty"` // who asked for it
	Epoch      migration.Epoch   `json:"epoch"`        // at admission
	Phase      migration.Phase   `json:"phase"`
	Verdict    migration.Verdict `json:"verdict,omitempty"`
	Reason     string            `json:"reason,omitempty"`
	Waiting    string            `json:"waiting,omitempty"` // what it waits for, if anything
	Entries    []Transition      `json:"entries"`
	Replicas   []Replica         `json:"replicas"`

	HeldFrom time.Time     `json:"held_from,omitzero"` // when the tree froze, by the source's clock
	HeldLast time.Time     `json:"held_last,omitzero"` // source's last report of the hold, by the leader's clock
	EndedBy  time.Time     `json:"ended_by,omitzero"`  // the source's tree had ended by then, by the leader's clock
	Released time.Time     `json:"released,omitzero"`  // when the tree resumed, by the target's clock
	Blackout time.Duration `json:"blackout_ns,omitempty"`

	Holds   []string `json:"holds"`   // statements that the record proves
	Unknown []string `json:"unknown"` // statements that it cannot prove
	Wrong   []string `json:"wrong"`   // violations, which are bugs in drover
	Over    bool     `json:"over"`    // the migration has ended
}

// Complete reports whether the migration has ended with nothing unknown and no violation.
func (e Evidence) Complete() bool { return e.Over && len(e.Unknown) == 0 && len(e.Wrong) == 0 }

// Replica is one coordinator's copy of the record.
type Replica struct {
	Name  string `json:"name"`
	Index uint64 `json:"index,omitempty"` // last applied index; 0 if it does not answer
}
