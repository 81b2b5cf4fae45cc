package services

import (
	"context"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/workload"
	"drover/internal/wait"
)

// updateTrial is how long a host may take to return to the earlier spec if a new command fails at once.
const updateTrial = 7 * time.Second

// Ahead reports whether a workload's owner has taken an update that the record lacks, because its answer was lost or the
// leader has changed. Such a workload cannot move.
func Ahead(w record.Workload, st workload.Status) bool {
	return st.Spec.Revision > w.Spec.Revision && st.Spec.Name == w.Name && st.Epoch == w.Epoch && w.Migration == "" &&
		(w.Life == record.Started || w.Life == record.Exited) && !st.Spec.Same(w.Spec)
}

// UpdateFinisher brings the record up to date after interrupted updates.
type UpdateFinisher struct{ l *Services }

// NewUpdateFinisher returns the UpdateFinisher for the leadership term of l.
func NewUpdateFinisher(l *Services) UpdateFinisher { return UpdateFinisher{l} }

// Finish repeats the updates of workloads whose owners are Ahead. It does not block.
func (f UpdateFinisher) Finish(ahead []record.Workload) {
	for _, w := range ahead {
		f.l.revising.Go(w.Name, func() { // ends with the leadership term
			err := f.finishOne(w.Name)
			if f.l.status.NoteUpdate(w, err, time.Now()); err != nil {
				f.l.node.Log.Warn("an interrupted update cannot be finished", "workload", w.Name, "host", w.Owner, "error", err)
				wait.Sleep(f.l.fleet.Lead, reviseAgain)
			}
		})
	}
}

// finishOne claims the workload only after asking its owner, for the same reason as reviseUnclaimed.
func (f UpdateFinisher) finishOne(name string) error {
	if f.l.starts.Taken(name) {
		return nil
	}
	ctx, cancel := context.WithTimeout(f.l.fleet.Lead, updateTrial+settleLimit)
	defer cancel()
	wait.Sleep(ctx, updateTrial)
	if _, ahead, err := f.ask(ctx, name); !ahead {
		return err
	}
	release, free := f.l.starts.Take(name)
	if !free {
		return nil
	}
	defer release()
	next, ahead, err := f.ask(ctx, name)
	if ahead {
		f.l.node.Log.Info("finishing an interrupted update", "workload", name)
		_, err = f.l.update(ctx, name, next, 0, false)
	}
	return err
}

// ask returns the spec that finishes a workload's interrupted update, and whether there is one.
func (f UpdateFinisher) ask(ctx context.Context, name string) (next workload.Spec, ahead bool, err error) {
	w, missing := f.l.node.Workload(name)
	if missing != nil {
		return next, false, nil //nolint:nilerr // it was removed meanwhile
	}
	st, err := f.l.fleet.StatusOn(ctx, w.Owner, name)
	if err != nil || !Ahead(w, st) {
		return next, false, err
	}
	if st.Spec.Network != "" { // a published port is open on every host, so one host's word is not enough
		st.Spec.Publish = w.Spec.Publish
	}
	next, _, err = w.Spec.Updated(st.Spec)
	next.Revision++
	return next, err == nil, err
}
