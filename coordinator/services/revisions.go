package services

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
)

// reviseAgain is the delay before a retry after a host has failed to apply a workload's settings.
const reviseAgain = time.Minute

// Outdated reports whether a workload's owner lacks settings of a later revision in the record. This happens after a
// recovery from a restore point that is older than an update.
func Outdated(w record.Workload, st workload.Status) bool {
	return st.Spec.Revision < w.Spec.Revision && st.Spec.Name == w.Name && st.Epoch == w.Epoch && w.Life == record.Started &&
		w.Migration == "" && !st.Spec.Revised(w.Spec).Equal(st.Spec)
}

// Revise gives the owners of workloads that are Outdated the record's settings. It does not block.
func (l *Services) Revise(outdated []record.Workload) {
	for _, w := range outdated {
		l.revising.Go(w.Name, func() { // ends with the leadership term
			if err := l.reviseUnclaimed(w.Name); err != nil {
				l.node.Log.Warn("a host has not taken the newer settings of a workload", "workload", w.Name, "host", w.Owner, "error", err)
				wait.Sleep(l.fleet.Lead, reviseAgain)
			}
		})
	}
}

// reviseUnclaimed claims the workload and calls revise, but only after the owner has confirmed that its spec is
// outdated. A heartbeat may predate an update that has just ended, and a needless claim would make the user's next
// command fail.
func (l *Services) reviseUnclaimed(name string) error {
	ctx, cancel := context.WithTimeout(l.fleet.Lead, settleLimit)
	defer cancel()
	if l.starts.Taken(name) {
		return nil
	}
	if _, outdated, err := l.askRevision(ctx, name); !outdated {
		return err
	}
	release, free := l.starts.Take(name)
	if !free {
		return nil
	}
	defer release()
	return l.revise(ctx, name)
}

// askRevision returns the spec that a workload's owner should have, and whether it has an older one.
func (l *Services) askRevision(ctx context.Context, name string) (next workload.Spec, outdated bool, err error) {
	w, err := l.node.Workload(name)
	if err != nil {
		return next, false, err
	}
	st, err := l.fleet.StatusOn(ctx, w.Owner, name)
	return st.Spec.Revised(w.Spec), err == nil && Outdated(w, st), err
}

// revise gives a workload's owner the record's settings, if it is Outdated. The caller has claimed the workload.
func (l *Services) revise(ctx context.Context, name string) error {
	next, outdated, err := l.askRevision(ctx, name)
	if !outdated {
		return err
	}
	w, host, err := l.services(name, "update")
	if err != nil {
		return err
	}
	st, err := host.Update(ctx, next, w.Epoch, 0)
	if err != nil {
		return errs.Wrap(err, "update %s on %s", name, w.Owner)
	}
	l.fleet.Note(w.Owner, st)
	return nil
}

// reviseStarted applies the record's newer settings to a tree that was just restored from a restore point or a
// checkpoint. It returns notes for the user on what could not be applied. was is the workload before the start, and st
// is the owner's reply.
func (l *Services) reviseStarted(ctx context.Context, was record.Workload, st workload.Status) (notes []string) {
	w, err := l.node.Workload(was.Name)
	if err != nil || st.Spec.Name != w.Name {
		return nil
	}
	if st.Spec.Revision < was.Spec.Revision && !w.Spec.WithSettingsOf(was.Spec).Same(was.Spec) {
		notes = append(notes, "it has the command, the environment and the volumes from before its last update; repeat that update")
	}
	for _, p := range st.Spec.Revised(was.Spec).Publish {
		if !slices.Contains(w.Spec.Publish, p) {
			notes = append(notes, "port "+p.String()+" is not published: it is taken")
		}
	}
	if Outdated(w, st) {
		if err := l.revise(ctx, w.Name); err != nil {
			notes = append(notes, "its host does not have its newest settings yet: "+err.Error())
		}
	}
	return notes
}
