package rules

import (
	"encoding/json"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/move/journal"
)

// The journal's step names. They must not change, because newer workers read older journals. The comments give the data
// of the record that is written before or after the step.
const (
	stepOpen     = "open"     // before: workerapi.OpenRequest without its inventory
	stepThrottle = "throttle" // source; before: Throttled
	stepFreeze   = "freeze"   // source; after: Frozen
	stepThaw     = "thaw"     // source; after, no data: the dump failed and the tree runs
	stepHold     = "hold"     // target; after: Held
	stepVerdict  = "verdict"  // before and after: Ruling
	stepConfirm  = "confirm"
	stepFound    = "found" // after: Unknown
	stepServe    = "serve" // target of a cold move; before, no data
)

// Ruling is a verdict with the epoch it came with.
type Ruling struct {
	Verdict migration.Verdict `json:"verdict"`
	Epoch   migration.Epoch   `json:"epoch"`
}

// Frozen is the journal data for a frozen source tree.
type Frozen struct {
	At     time.Time `json:"at"`
	Broken time.Time `json:"broken,omitzero"` // workerapi.SessionState.HoldBroken
}

// Held is the journal data for a held target tree.
type Held struct {
	Pid    int    `json:"pid"`
	Digest string `json:"digest,omitempty"` // of the received stream
	// At and Uptime are the host's two clocks when the tree was held. Whatever it writes is stamped later. Workers before
	// format 10 omit them.
	At     time.Time     `json:"at,omitzero"`
	Uptime time.Duration `json:"uptime_ns,omitempty"`
}

// Throttled is the journal data for a throttled tree.
type Throttled struct {
	Before string `json:"before,omitempty"` // from cgroup.Throttle.Before
}

// Unknown describes a migration that is found on the host but not in the journal, which was lost or could not be
// written.
type Unknown struct {
	Req    workerapi.OpenRequest `json:"req"`
	Frozen *Frozen               `json:"frozen,omitempty"`
	Held   *Held                 `json:"held,omitempty"`
}

// Record returns the journal record for u. It is a single record, because a partial history could resume a tree that
// has moved.
func (u Unknown) Record() (journal.Record, error) {
	raw, err := json.Marshal(u)
	if err != nil {
		return journal.Record{}, errs.New(errs.Failed, "journal step %s: %w", stepFound, err)
	}
	return journal.Record{Migration: u.Req.Migration, Step: stepFound, Done: true, Data: raw}, nil
}

// Record returns the journal record that op writes. data is what is needed to repeat or undo the step, or nil.
func (op Op) Record(id migration.ID, data any) (journal.Record, error) {
	r := journal.Record{Migration: id, Step: ops[op].journal, Done: ops[op].done}
	if data == nil {
		return r, nil
	}
	raw, err := json.Marshal(data)
	if err != nil {
		return r, errs.New(errs.Failed, "journal step %s: %w", r.Step, err)
	}
	r.Data = raw
	return r, nil
}

// Past is one session's history according to the journal.
type Past struct {
	Req       workerapi.OpenRequest
	freezing  bool // a source's dump had begun and was not known to have failed
	Throttled *Throttled
	Frozen    *Frozen
	Held      *Held
	Ruling    Ruling
	ruled     bool // the verdict had been acted on
	committed bool // a Commit was recorded, even if a Reclaim followed
	ending    bool // a confirmation had arrived
	confirmed bool
	serves    bool // clients may have reached the program of a cold move
}

// MayHaveRun reports whether the session is the unfinished target of a live move that has had COMMIT.
func (p Past) MayHaveRun() bool {
	return p.Req.Role == migration.Target && !p.Req.Options.IsCold() && p.committed && p.Over() == ""
}

// Over returns the final step of an ended session, or "".
func (p Past) Over() workerapi.Step {
	switch {
	case p.confirmed:
		return workerapi.StepDone
	case p.ruled && p.Ruling.Verdict != migration.Commit:
		return workerapi.StepUndone
	}
	return ""
}

// StaysFrozen reports whether a source has frozen its tree, and has had no order that ends its hold.
func (p Past) StaysFrozen() bool {
	return p.Frozen != nil && !p.ending && (p.Ruling.Verdict == migration.Undecided || p.Ruling.Verdict == migration.Commit)
}

// Replay returns each session's history, in the order in which they were opened.
func Replay(records []journal.Record) ([]*Past, error) {
	var order []*Past
	byID := map[migration.ID]*Past{}
	for _, r := range records {
		p := byID[r.Migration]
		if p == nil {
			if r.Step != stepOpen && r.Step != stepFound {
				return nil, errs.New(errs.Failed, "journal record %d is step %s of migration %s, which it has not opened", r.Seq, r.Step, r.Migration)
			}
			p = &Past{}
			byID[r.Migration] = p
			order = append(order, p)
		}
		if err := p.add(r); err != nil {
			return nil, errs.New(errs.Failed, "journal record %d, step %s of migration %s: %w", r.Seq, r.Step, r.Migration, err)
		}
	}
	return order, nil
}

func (p *Past) add(r journal.Record) error {
	switch {
	case r.Step == stepOpen && !r.Done:
		*p = Past{} // an opening that failed may be followed by another one
		return json.Unmarshal(r.Data, &p.Req)
	case r.Step == stepOpen:
	case r.Step == stepFound:
		var u Unknown
		err := json.Unmarshal(r.Data, &u)
		*p = Past{Req: u.Req, Frozen: u.Frozen, Held: u.Held}
		return err
	case r.Step == stepThrottle && !r.Done:
		p.Throttled = &Throttled{}
		return json.Unmarshal(r.Data, p.Throttled)
	case r.Step == stepThrottle:
		p.Throttled = nil
	case r.Step == stepFreeze && !r.Done:
		p.freezing = true
	case r.Step == stepFreeze:
		if p.Frozen == nil { // else it adds to the earlier record
			p.Frozen = &Frozen{}
		}
		return json.Unmarshal(r.Data, p.Frozen)
	case r.Step == stepThaw:
		p.freezing, p.Frozen = false, nil
	case r.Step == stepHold && !r.Done:
	case r.Step == stepHold:
		p.Held = &Held{}
		return json.Unmarshal(r.Data, p.Held)
	case r.Step == stepServe:
		p.serves = true
	case r.Step == stepVerdict:
		p.ruled = r.Done
		err := json.Unmarshal(r.Data, &p.Ruling)
		p.committed = p.committed || p.Ruling.Verdict == migration.Commit
		return err
	case r.Step == stepConfirm && !r.Done:
		p.ending = true
	case r.Step == stepConfirm:
		p.confirmed = true
	default:
		return errs.New(errs.Failed, "a newer worker has written it").WithNext("start the version of drover that ran here last")
	}
	return nil
}
