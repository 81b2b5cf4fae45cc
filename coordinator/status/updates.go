package status

import (
	"sync"
	"time"

	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

// unfinishedUpdates remembers the interrupted updates that the leader has failed to finish.
type unfinishedUpdates struct {
	mu   sync.Mutex
	last map[string]unfinishedUpdate // by workload
}

type unfinishedUpdate struct {
	record record.Workload // as it was before the attempt
	why    reason.Reason
}

// appliesTo reports whether the record has not changed the workload's spec or owner since the attempt.
func (u unfinishedUpdate) appliesTo(w record.Workload) bool {
	return u.record.Epoch == w.Epoch && u.record.Spec.Revision == w.Spec.Revision && u.record.Created.Equal(w.Created)
}

// NoteUpdate remembers why the interrupted update of a workload could not be finished. A nil error forgets that.
func (v *Status) NoteUpdate(w record.Workload, err error, now time.Time) {
	u := &v.updates
	u.mu.Lock()
	defer u.mu.Unlock()
	before, had := u.last[w.Name]
	if delete(u.last, w.Name); err == nil {
		return
	}
	why := reason.New(reason.UpdateUnfinished, "%s cannot move: host %s has taken an update that the record lacks: %s",
		w.Name, w.Owner, node.Short(err.Error())).
		WithCommand("fix that, and the leader finishes it within a minute; or repeat that update with other settings")
	if why.Since = now; had && before.appliesTo(w) {
		why.Since = before.why.Since
	}
	if u.last == nil {
		u.last = map[string]unfinishedUpdate{}
	}
	u.last[w.Name] = unfinishedUpdate{w, why}
}

// whyUnfinished says why a workload's owner still has a later spec than the record.
func (v *Status) whyUnfinished(w record.Workload) []reason.Reason {
	v.updates.mu.Lock()
	u, failed := v.updates.last[w.Name]
	v.updates.mu.Unlock()
	if !failed || !u.appliesTo(w) {
		return nil
	}
	if st, said := v.fleet.Status(w.Owner, w.Name); !said || st.Spec.Same(w.Spec) {
		return nil
	}
	return []reason.Reason{u.why}
}
