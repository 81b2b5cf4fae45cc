package service

import (
	"context"

	"drover/internal/errs"
	"drover/worker/driver/kinds"
	"drover/worker/records"
	"drover/worker/resources"
)

// CleanUpLocked removes an exited tree's host resources and records that. The next worker retries after a failure.
func (fo *Follower) CleanUpLocked(ctx context.Context, e *Entry, r records.Record) {
	if err := fo.FreeResources(ctx, r); err != nil {
		fo.Log.Error("cannot clean up after an exited workload", "workload", e.Name, "error", err)
		return
	}
	r.Uncleared = false
	e.KeepLocked(r)
}

// FreeResources removes the host resources of a tree whose root has exited. Surviving descendants of an adopted root
// are left running until the workload is removed.
func (fo *Follower) FreeResources(ctx context.Context, r records.Record) error {
	if r.LeaveCgroup(); r.AddressKept == fo.Registry.Boot {
		r.Spec.Address = ""
	}
	if r.Spec.Traits().Restarts && len(r.Pids()) > 0 {
		if err := fo.Here.EndKeeper(ctx, r.Spec.Name); err != nil {
			return err
		}
		return fo.Here.Disconnect(ctx, r.Spec)
	}
	return fo.Destroy(ctx, r, resources.KeepFiles)
}

// Destroy kills r's tree and removes what it has on this host. fate says what becomes of its files. The record stays.
func (fo *Follower) Destroy(ctx context.Context, r records.Record, fate resources.Fate) error {
	return kinds.Driver(r.Spec).Lifecycle.Remove(ctx, fo.Here, r, fate)
}

// Forget is Destroy, and also reduces the record to the epoch, by which the host rejects late orders. The caller holds
// e's lock.
func (fo *Follower) Forget(ctx context.Context, e *Entry, r records.Record, fate resources.Fate) error {
	if r.HasEnded() {
		if r.LeaveCgroup(); r.AddressKept != fo.Registry.Boot && (!r.Uncleared || r.Boot != fo.Registry.Boot) {
			r.Spec.Address = "" // released when the tree exited, and possibly reused
		}
	}
	if fate == resources.DropOutput {
		if err := fo.Here.RetireRoot(r); err != nil {
			return err
		}
	}
	if err := fo.Destroy(ctx, r, fate); err != nil {
		return errs.New(errs.KindOf(err), "forget service %s: %w", e.Name, err)
	}
	if err := r.Service.SetDataCheck(ctx, e.Name, nil); err != nil {
		return err
	}
	r.Service.Departs()
	err := fo.Here.Store.Put(r.Left(r.Epoch))
	fo.Supervise(e)
	return err
}

// ForgetSuperseded is Forget for an ended workload that another host has recovered. It keeps the files, which may be
// newer than that host's, but not in their paths.
func (fo *Follower) ForgetSuperseded(ctx context.Context, e *Entry, r records.Record) error {
	if err := fo.Here.SetRootAside(r); err != nil {
		return err
	}
	if err := resources.OutdatedOn(fo.Here).Outlive(r); err != nil { // managerController.GuardData repeats it
		fo.Log.Error("an outdated copy is still in its path", "workload", e.Name, "error", err)
	}
	return fo.Forget(ctx, e, r, resources.DropOutput)
}
