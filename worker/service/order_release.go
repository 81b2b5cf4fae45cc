package service

import (
	"context"
	"errors"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/resources"
)

// release stops managing a workload, and leaves its tree running and its files in place. The host keeps the address,
// unless that is of a cluster network, where the coordinators will give it to another workload.
func (h *Host) release(ctx context.Context, name string, epoch migration.Epoch) error {
	svc, err := h.listed(name)
	if err != nil {
		return err
	}
	h.Filled(name)
	return svc.withLock(ctx, func() error {
		r := svc.Record()
		if err := mayOwn(r, epoch, "release"); err != nil {
			return err
		}
		if r.State == workload.Stopped {
			return errs.New(errs.Conflict, "service %s is stopped, and nobody would continue it", name).WithNext("drover continue %s", name)
		}
		if r.Alive() && r.Stopping != "" { // the stop would leave it blocked, or its manager would undo the stop
			return errs.New(errs.Conflict, "service %s is being stopped", name).WithNext("repeat the command when drover stop %s has returned", name)
		}
		if r, err = svc.prepareDumpLocked(ctx, "release"); err != nil {
			return err
		}
		if r.Service.Pinned {
			if err := r.Service.Unpin(ctx); err != nil {
				return err
			}
		}
		r.Service.Pinned = false
		r.Service.MarkReturn()
		if err := h.here.Store.Put(r); err != nil {
			return err
		}
		if err := svc.rearmLocked(ctx); err != nil {
			return err
		}
		r = svc.Record()
		if r.Alive() && r.Service.Disarmed && h.driver(r.Spec).Guard.Guarded(r) != nil { // nothing would lift its block
			return errs.New(errs.Conflict, "the container of service %s has just ended", name).WithNext("repeat the command")
		}
		if err := errors.Join(r.Service.SetDataCheck(ctx, name, nil), resources.LinksOn(h.here).Keep(r.Spec)); err != nil {
			return err
		}
		if r.Spec.Network != "" {
			if err := h.here.Disconnect(ctx, r.Spec); err != nil {
				return err
			}
		} else if r.HasEnded() && r.Spec.Address != "" { // for the next start by hand
			if err := h.takeAddress(ctx, r.Spec); err != nil {
				h.log.Warn("a released service does not get its address", "workload", name, "error", err)
			}
		}
		if err := h.here.Store.Put(r.Left(max(r.Epoch, epoch))); err != nil { // first, so that the follower does not replace the keeper
			return err
		}
		if err := h.here.Keeper(name).End(ctx); err != nil || r.Boot != h.boot {
			return err
		}
		return h.here.LetGo(ctx, r.Place)
	})
}
