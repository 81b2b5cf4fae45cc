package service

import (
	"context"
	"maps"
	"slices"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/records"
)

// forgetEndedMembers removes the ended copies that a set has left on this host, as by a failover. Each member does that for
// all, because their volumes and links may be in its way.
func (h *Host) forgetEndedMembers(ctx context.Context, inv workerapi.Inventory) error {
	if len(inv.Members) == 0 {
		return nil
	}
	// A member holds its workload's lock while it waits for the others' volumes. By then its copy is gone, so nobody
	// waits for that lock here.
	h.forgetting.Lock()
	defer h.forgetting.Unlock()
	epochs := maps.Clone(inv.Members)
	epochs[inv.Spec.Name] = inv.Epoch
	for _, name := range slices.Sorted(maps.Keys(epochs)) {
		isLeftover := func() bool {
			r := h.here.Store.Get(name)
			return r.HasEnded() && r.Epoch <= epochs[name]
		}
		if !isLeftover() {
			continue
		}
		svc := h.service(name)
		err := svc.withLock(ctx, func() error {
			if !isLeftover() {
				return nil
			}
			return svc.forgetEndedLocked(ctx)
		})
		if err != nil {
			return errs.Wrap(err, "remove the copy of service %s that has ended here", name)
		}
	}
	return nil
}

// forgetEndedLocked removes the ended copy of a workload that lives elsewhere. The files of its volumes stay.
func (svc *Service) forgetEndedLocked(ctx context.Context) error {
	old := svc.Record()
	// even after a rollback it must not start on these old files
	if err := svc.retireLocked(ctx, &old, records.Relinquished); err != nil {
		return err
	}
	old.Stopping = records.Relinquished // also if it was stopped before: this removes its shared memory
	return svc.forgetSuperseded(ctx, old)
}
