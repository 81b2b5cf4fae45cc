package service

import (
	"context"

	"drover/internal/errs"
	"drover/worker/records"
	"drover/worker/resources"
)

// cleanUpLocked removes an exited tree's host resources and records that. The next worker retries after a failure.
func (svc *Service) cleanUpLocked(ctx context.Context, r records.Record) {
	if err := svc.freeResources(ctx, r); err != nil {
		svc.host.log.Error("cannot clean up after an exited workload", "workload", svc.Name, "error", err)
		return
	}
	r.Uncleared = false
	svc.keepLocked(r)
}

// freeResources removes the host resources of a tree whose root has exited. Surviving descendants of an adopted root
// are left running until the workload is removed.
func (svc *Service) freeResources(ctx context.Context, r records.Record) error {
	r.LeaveCgroup()
	if r.AddressKept == svc.host.boot {
		r.Spec.Address = ""
	}
	if r.Spec.Traits().Restarts && len(r.Pids()) > 0 {
		if err := svc.host.here.Keeper(r.Spec.Name).End(ctx); err != nil {
			return err
		}
		return svc.host.here.Disconnect(ctx, r.Spec)
	}
	return svc.destroy(ctx, r, resources.KeepFiles)
}

// destroy kills r's tree and removes what it has on this host. fate says what becomes of its files. The record stays.
func (svc *Service) destroy(ctx context.Context, r records.Record, fate resources.Fate) error {
	return svc.host.driver(r.Spec).Lifecycle.Remove(ctx, svc.host.here, r, fate)
}

// forget is Destroy, and also reduces the record to the epoch, by which the host rejects late orders. The caller holds
// the service's lock.
func (svc *Service) forget(ctx context.Context, r records.Record, fate resources.Fate) error {
	if r.HasEnded() {
		r.LeaveCgroup()
		if r.AddressKept != svc.host.boot && (!r.Uncleared || r.Boot != svc.host.boot) {
			r.Spec.Address = "" // released when the tree exited, and possibly reused
		}
	}
	if fate == resources.DropOutput {
		if err := svc.host.here.RetireRoot(r); err != nil {
			return err
		}
	}
	if err := svc.destroy(ctx, r, fate); err != nil {
		return errs.New(errs.KindOf(err), "forget service %s: %w", svc.Name, err)
	}
	if err := r.Service.SetDataCheck(ctx, svc.Name, nil); err != nil {
		return err
	}
	r.Service.Departs()
	err := svc.host.here.Store.Put(r.Left(r.Epoch))
	svc.supervise()
	return err
}

// forgetSuperseded is Forget for an ended workload that another host has recovered. It keeps the files, which may be
// newer than that host's, but not in their paths.
func (svc *Service) forgetSuperseded(ctx context.Context, r records.Record) error {
	if err := svc.host.here.SetRootAside(r); err != nil {
		return err
	}
	if err := resources.OutdatedOn(svc.host.here).Outlive(r); err != nil { // guardData repeats it
		svc.host.log.Error("an outdated copy is still in its path", "workload", svc.Name, "error", err)
	}
	return svc.forget(ctx, r, resources.DropOutput)
}
