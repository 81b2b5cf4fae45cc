package record

import (
	"net/netip"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

// Bounds of the history of operations. Those under way are always kept.
const (
	maxEndedOperations = 500
	// Reports are large. They are kept for a client that has yet to read them, and those of the newest operations for good.
	reportsKeptFor    = time.Hour
	newestWithReports = 20
)

// Operation is an operation as it is replicated. Package operation runs it.
type Operation struct {
	api.Operation
	// Work is nil once it has ended. The API never returns it, because a request may have keys.
	Work *Work `json:"work,omitempty"`
}

// Work is what a leader needs to carry an operation out, or to continue it.
type Work struct {
	Request api.OperationRequest `json:"request"`
	// Members are the workloads that it acts on, as its check has found them.
	Members []Before `json:"members,omitempty"`
	// Kept has the workloads that a failed protect must not unprotect, because they had a protection or points before.
	Kept []string `json:"kept,omitempty"`
	// Protected has those that protect has given their settings. Only the wait for their first points is left then.
	Protected []string `json:"protected,omitempty"`
	// Handover is set if a workload gets its host's own address.
	Handover *Handover `json:"handover,omitempty"`
	// Attended is when a leader was last known to work on it.
	Attended time.Time `json:"attended"`
}

// Handover names the workload that gets its host's own address, and the others that clients reach there.
type Handover struct {
	Host     string       `json:"host"`
	Address  netip.Prefix `json:"address"`
	Workload string       `json:"workload"`
	Served   []string     `json:"served,omitempty"`
}

// Before is the state of a workload before an operation. By what has changed since, a later leader knows which steps are done.
type Before struct {
	Name    string          `json:"name"`
	Created time.Time       `json:"created,omitzero"`
	Epoch   migration.Epoch `json:"epoch,omitempty"`
	Started time.Time       `json:"started,omitzero"` // of its tree; zero if it had none
	// Protected is api.Protection.Since, or zero.
	Protected time.Time `json:"protected,omitzero"`
}

// OperationPut adds an operation, or replaces one that has not ended.
type OperationPut struct {
	Operation Operation `json:"operation"`
}

func (OperationPut) kind() Type        { return TypeOperationPut }
func (p OperationPut) subject() string { return p.Operation.ID }

func (p OperationPut) apply(s *State, c meta) error {
	o := p.Operation
	if o.ID == "" || o.HasEnded() != (o.Work == nil) {
		return errs.New(errs.Invalid, "operation %q lacks its ID, or its work does not fit its state", o.ID)
	}
	all := slices.Clone(s.Operations)
	i := slices.IndexFunc(all, func(other Operation) bool { return other.ID == o.ID })
	switch {
	case i < 0:
		all = append(all, o)
	case all[i].HasEnded():
		return conflict("operation %s has ended", o.ID)
	default:
		all[i] = o
	}
	s.Operations = keptOperations(all, c.time)
	return nil
}

// keptOperations returns the operations without those, and without the reports, that are too old to keep.
func keptOperations(all []Operation, now time.Time) (kept []Operation) {
	ended := 0
	for _, o := range slices.Backward(all) {
		if o.HasEnded() {
			ended++
			if ended > maxEndedOperations {
				continue
			}
			if ended > newestWithReports && now.Sub(o.Ended) > reportsKeptFor && len(o.Reports) > 0 {
				o.Reports = nil
				o.ReportsDropped = true
			}
		}
		kept = append(kept, o)
	}
	slices.Reverse(kept)
	return kept
}
