package services

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Continue resumes a stopped tree on its owner, or on another host after making that host the owner.
func (l *Services) Continue(ctx context.Context, name string, o api.ContinueOptions) (api.Workload, error) {
	w, host, err := l.owner(name, "continue")
	if w.Life == record.Lost && w.Migration == "" && o.Force && o.Host != "" && o.Host != w.Owner {
		return l.TakeBack(ctx, w, o) // also if its owner has been removed
	}
	if err != nil {
		return api.Workload{}, err
	}
	if o.Host != "" && o.Host != w.Owner {
		if !o.Force {
			status, _ := l.fleet.Status(w.Owner, w.Name) // it only chooses the advice
			return api.Workload{}, errs.New(errs.Refused, "%s is on %s: what %s has is the copy that it left there, and to continue that would make two", w.Name, w.Owner, o.Host).
				WithNext("to go back to the copy as it was left: %s, then drover continue %s --host %s --force", status.State.HowToStop(w.Name), w.Name, o.Host)
		}
		return l.TakeBack(ctx, w, o)
	}
	if w.Ended() { // its host was taken for dead, and has fenced the tree; somebody may be just recovering the workload
		if state, err := l.fleet.StateOn(ctx, w.Owner, name); err == nil && state == workload.Fenced {
			o.Host = w.Owner
			return l.TakeBack(ctx, w, o)
		}
	}
	st, err := host.Continue(ctx, name, w.Epoch)
	if err != nil {
		return api.Workload{}, failedOn("continue", w, err)
	}
	l.fleet.Note(w.Owner, st)
	out, err := l.status.Workload(ctx, name)
	out.Status = st
	return out, err
}

// TakeBack gives a workload to a host that has a fenced tree of it, and resumes that tree. The tree was left by a
// migration, or fenced because the host was presumed dead.
//
// The order of the steps keeps one owner at all times. First the current owner's tree must have ended, as reported by
// its host or, if that is permanently silent, as declared by the caller. Then the record moves the workload at a new
// epoch, so the old tree cannot be continued. Only then does the fenced tree run. If the host refuses, the previous
// owner gets the workload back. The record decides between concurrent changes to the workload.
func (l *Services) TakeBack(ctx context.Context, w record.Workload, o api.ContinueOptions) (api.Workload, error) {
	if err := l.node.Fresh(ctx); err != nil {
		return api.Workload{}, err
	}
	if _, err := l.fleet.Awake(o.Host); err != nil {
		return api.Workload{}, err
	}
	release, err := l.Starting(w.Name)
	if err != nil {
		return api.Workload{}, err
	}
	defer release()
	switch state, err := l.fleet.StateOn(ctx, o.Host, w.Name); {
	case err != nil:
		return api.Workload{}, err
	case state != workload.Fenced:
		return api.Workload{}, errs.New(errs.Conflict, "%s is %s on %s: only a fenced copy can be continued there", w.Name, state, o.Host).WithNext("drover show %s", w.Name)
	}
	if o.Host != w.Owner {
		if err := l.recordOwnerExit(ctx, w, o); err != nil {
			return api.Workload{}, err
		}
	}
	w, err = l.Give(ctx, w.Name, record.WorkloadRaise{Name: w.Name, Epoch: w.Epoch, Owner: o.Host})
	if err != nil {
		return api.Workload{}, err
	}
	return l.Order(ctx, w, "continue", func(host workerapi.Calls) (workload.Status, error) { return host.Continue(ctx, w.Name, w.Epoch) })
}

// recordOwnerExit records that a workload's tree has ended on its owner. It refuses if the tree is or may be alive.
func (l *Services) recordOwnerExit(ctx context.Context, w record.Workload, o api.ContinueOptions) error {
	_, err := l.fleet.Awake(w.Owner)
	var state workload.State
	if err == nil {
		state, err = l.fleet.StateOn(ctx, w.Owner, w.Name)
	}
	switch {
	case err == nil && fleet.Ended(state):
		if err := l.Relinquish(ctx, w, o.Host, false); err != nil {
			return err
		}
	case err != nil && w.Ended() && !w.MayRestart():
	case err == nil:
		return errs.New(errs.Refused, "%s is %s on %s, its owner: to continue the copy on %s too would make two", w.Name, state, w.Owner, o.Host).
			WithNext("%s, then try again", state.HowToStop(w.Name))
	case o.Off != w.Owner:
		return errs.New(errs.Refused, "%s may still run on %s, its owner, to continue the copy on %s could make two: %w", w.Name, w.Owner, o.Host, err).
			WithNext("see that %s is switched off, or cut off for good, and say so: --off %s", w.Owner, w.Owner)
	default:
		l.node.Log.Warn("an operator declared a workload's owner off", "workload", w.Name, "host", w.Owner, "by", node.By(ctx))
	}
	if w.Ended() {
		return nil
	}
	exited := record.WorkloadExited{Name: w.Name, Epoch: w.Epoch, At: time.Now().UTC()}
	return l.node.Record(ctx, exited)
}
