package api

import (
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
)

// Decision is a person's statement about an unreachable host that a migration waits for.
type Decision string

const (
	TargetIsDead  Decision = "target-is-dead"  // the host is fenced; the tree does not and will not run there
	TargetIsAlive Decision = "target-is-alive" // a person has verified that the tree runs there
	SourceIsDead  Decision = "source-is-dead"  // it will not come back
)

// Decisions lists all decisions.
var Decisions = []Decision{TargetIsDead, TargetIsAlive, SourceIsDead}

// About returns the role of the host that the decision concerns.
func (d Decision) About() migration.Role {
	if d == SourceIsDead {
		return migration.Source
	}
	return migration.Target
}

// Situation is what a migration waits for, and what a person may decide about it.
type Situation struct {
	Migration migration.ID      `json:"migration"`
	Workload  string            `json:"workload"`
	Source    string            `json:"source"`
	Target    string            `json:"target"`
	Epoch     migration.Epoch   `json:"epoch"` // the workload's now
	Owner     string            `json:"owner"`
	Phase     migration.Phase   `json:"phase"`
	Verdict   migration.Verdict `json:"verdict,omitempty"`
	Waiting   string            `json:"waiting,omitempty"`
	Answers   []Answer          `json:"answers"` // of both hosts, asked just now
	Choices   []Choice          `json:"choices"` // empty if no decision is needed
	Because   []string          `json:"because"` // why these are the only choices
}

// Choice is one thing that a person may decide.
type Choice struct {
	Decision Decision `json:"decision"`
	Host     string   `json:"host"`  // that the decider vouches for
	First    string   `json:"first"` // what must be done before
	Then     string   `json:"then"`  // what follows from it
}

// ResolveRequest submits an operator's decision about a migration that waits for a host.
type ResolveRequest struct {
	Decision Decision `json:"decision"`
	Vouch    string   `json:"vouch"`  // the host's name, to confirm that Choice.First is done
	Reason   string   `json:"reason"` // 1 to MaxReason bytes
}

// MaxReason limits the length of a decision's reason, in bytes.
const MaxReason = 500

// Check validates the request, independently of the situation.
func (r ResolveRequest) Check() error {
	switch {
	case r.Decision != TargetIsDead && r.Decision != TargetIsAlive && r.Decision != SourceIsDead:
		return errs.New(errs.Invalid, "%q is not a known decision", r.Decision).WithNext("choose one of %v", Decisions)
	case r.Vouch == "":
		return errs.New(errs.Invalid, "nobody vouches for the host that the decision is about").WithNext("name it")
	case r.Reason == "":
		return errs.New(errs.Invalid, "a decision needs a reason: it stays in the record")
	case len(r.Reason) > MaxReason:
		return errs.New(errs.Invalid, "a reason of %d bytes is too long: at most %d", len(r.Reason), MaxReason)
	}
	return nil
}

// Resolution is a recorded decision.
type Resolution struct {
	Decision Decision        `json:"decision"`
	Host     string          `json:"host"` // vouched for
	By       string          `json:"by"`
	Reason   string          `json:"reason"`
	Phase    migration.Phase `json:"phase"` // before it
	Time     time.Time       `json:"time"`
	Index    uint64          `json:"index"`
	Term     uint64          `json:"term,omitempty"`
	Answers  []Answer        `json:"answers,omitempty"` // of both hosts, asked just before
}
