package workloads

import (
	"context"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
)

// RemoveCopy removes the local remains of a workload that another host owns at epoch: a fenced tree, an exited one, or
// one of an older epoch. A living tree is killed. Volumes are treated as after a move away, unless KeepFiles is set. It
// fails with errs.Conflict if this is the current copy, and with errs.NotFound if there is none.
func (h *Host) RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error {
	e, err := h.known(name)
	if err != nil {
		return err
	}
	if err := h.killAbandoned(ctx, e, epoch); err != nil {
		return err
	}
	exit, err := h.killCopy(ctx, e, epoch)
	if err != nil {
		return err
	}
	if exit != nil && !closedWithin(ctx, exit, resources.EndTime) {
		return errs.New(errs.Timeout, "the copy of workload %s has not ended after SIGKILL", name)
	}
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := h.record(e)
	if err := isCopy(r, epoch); err != nil {
		return err
	}
	if r.Alive() {
		return errs.New(errs.Conflict, "workload %s is %s on this host again", name, r.State)
	}
	if err := drivers.For(r.Spec).Guard.Relinquish(r); err != nil {
		return err
	}
	r.Epoch = epoch
	if keepFiles {
		return h.forgetOutlived(ctx, e, r)
	}
	return h.forget(ctx, e, r, resources.MoveAway)
}

// forgetOutlived forgets an ended tree whose files no other host has received, and keeps those.
func (h *Host) forgetOutlived(ctx context.Context, e *entry, r records.Record) error {
	if err := h.here.SetRootAside(r); err != nil {
		return err
	}
	return h.forget(ctx, e, r, resources.DropOutput)
}

// killCopy kills a leftover tree. exit is closed once that is recorded, and nil if no tree was alive.
func (h *Host) killCopy(ctx context.Context, e *entry, epoch migration.Epoch) (exit <-chan struct{}, err error) {
	done, err := e.take(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	r := h.record(e)
	if err := isCopy(r, epoch); err != nil || !r.Alive() {
		return nil, err
	}
	return e.exit, cgroup.Group(r.Place.Cgroup).Kill(ctx)
}

// isCopy checks that r is only a leftover of a workload that another host owns at epoch.
func isCopy(r records.Record, epoch migration.Epoch) error {
	name := r.Spec.Name
	if !r.Listed() { // changed since the call to known
		return errs.New(errs.NotFound, "workload %s is not on this host", name)
	}
	if err := r.MayChange("remove the copy of"); err != nil {
		return err
	}
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	if r.Alive() && r.State != workload.Fenced && r.Epoch == epoch {
		return errs.New(errs.Conflict, "workload %s is %s here and no copy", name, r.State).WithNext("drover stop %s, then drover rm %s", name, name)
	}
	return nil
}
