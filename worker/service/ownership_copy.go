package service

import (
	"context"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// RemoveCopy removes the local remains of a workload that another host owns at epoch: a fenced tree, an exited one, or
// one of an older epoch. A living tree is killed. Volumes are treated as after a move away, unless keepFiles is set. It
// fails with errs.Conflict if this is the current copy, and with errs.NotFound if there is none.
func (h *Host) RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error {
	svc, err := h.listed(name)
	if err != nil {
		return err
	}
	if err := svc.killAbandoned(ctx, epoch); err != nil {
		return err
	}
	exit, err := svc.killCopy(ctx, epoch)
	if err != nil {
		return err
	}
	if exit != nil && !closedWithin(ctx, exit, resources.EndTime) {
		return errs.New(errs.Timeout, "the copy of service %s has not ended after SIGKILL", name)
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := svc.Record()
	if err := isCopy(r, epoch); err != nil {
		return err
	}
	if r.Alive() {
		return errs.New(errs.Conflict, "service %s is %s on this host again", name, r.State)
	}
	if err := h.driver(r.Spec).Guard.Relinquish(r); err != nil {
		return err
	}
	if keepFiles {
		r.Epoch = epoch
		return svc.forgetSuperseded(ctx, r)
	}
	// The files return to their paths, from where they leave as after a move. Those whose paths are taken stay as they are.
	if err := resources.OutdatedOn(h.here).Reinstate(&r); err != nil && errs.KindOf(err) != errs.Conflict {
		return err
	}
	r.Epoch = epoch
	return svc.forget(ctx, r, resources.MoveAway)
}

// killCopy kills a leftover tree. exit is closed once that is recorded, and nil if no tree was alive.
func (svc *Service) killCopy(ctx context.Context, epoch migration.Epoch) (exit <-chan struct{}, err error) {
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	r := svc.Record()
	if err := isCopy(r, epoch); err != nil || !r.Alive() {
		return nil, err
	}
	if r.Kept != nil {
		return svc.exitChannel(), svc.endKept(ctx, r)
	}
	return svc.exitChannel(), cgroup.Group(r.Place.Cgroup).Kill(ctx)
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
