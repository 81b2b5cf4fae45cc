package service

import (
	"context"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/driver/kinds"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// RemoveCopy removes the local remains of a workload that another host owns at epoch: a fenced tree, an exited one, or
// one of an older epoch. A living tree is killed. Volumes are treated as after a move away, unless keepFiles is set. It
// fails with errs.Conflict if this is the current copy, and with errs.NotFound if there is none.
func (fe *Fencer) RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error {
	e, err := fe.Registry.Listed(name)
	if err != nil {
		return err
	}
	if err := fe.killAbandoned(ctx, e, epoch); err != nil {
		return err
	}
	exit, err := fe.killCopy(ctx, e, epoch)
	if err != nil {
		return err
	}
	if exit != nil && !closedWithin(ctx, exit, resources.EndTime) {
		return errs.New(errs.Timeout, "the copy of service %s has not ended after SIGKILL", name)
	}
	unlock, err := e.Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := e.Record()
	if err := isCopy(r, epoch); err != nil {
		return err
	}
	if r.Alive() {
		return errs.New(errs.Conflict, "service %s is %s on this host again", name, r.State)
	}
	if err := kinds.Driver(r.Spec).Guard.Relinquish(r); err != nil {
		return err
	}
	if keepFiles {
		r.Epoch = epoch
		return fe.Follower.ForgetSuperseded(ctx, e, r)
	}
	// The files return to their paths, from where they leave as after a move. Those whose paths are taken stay as they are.
	if err := resources.OutdatedOn(fe.Here).Reinstate(&r); err != nil && errs.KindOf(err) != errs.Conflict {
		return err
	}
	r.Epoch = epoch
	return fe.Follower.Forget(ctx, e, r, resources.MoveAway)
}

// killCopy kills a leftover tree. exit is closed once that is recorded, and nil if no tree was alive.
func (fe *Fencer) killCopy(ctx context.Context, e *Entry, epoch migration.Epoch) (exit <-chan struct{}, err error) {
	unlock, err := e.Lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	r := e.Record()
	if err := isCopy(r, epoch); err != nil || !r.Alive() {
		return nil, err
	}
	if r.Kept != nil {
		return e.Exited(), fe.Dumper.EndKept(ctx, r)
	}
	return e.Exited(), cgroup.Group(r.Place.Cgroup).Kill(ctx)
}

// isCopy checks that r is only a leftover of a workload that another host owns at epoch.
func isCopy(r records.Record, epoch migration.Epoch) error {
	name := r.Spec.Name
	if !r.Listed() { // changed since the call of Registry.Listed
		return errs.New(errs.NotFound, "service %s is not on this host", name)
	}
	if err := r.MayChange("remove the copy of"); err != nil {
		return err
	}
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	if r.Alive() && r.State != workload.Fenced && r.Epoch == epoch {
		return errs.New(errs.Conflict, "service %s is %s here and no copy", name, r.State).
			WithNext("drover stop %s, then drover rm %s", name, name)
	}
	return nil
}
