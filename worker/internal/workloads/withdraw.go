package workloads

import (
	"context"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/internal/state/records"
)

// Withdraw cancels an order to start, restore or continue a workload at epoch, whose outcome is unknown. It waits for
// an order in progress. If the order was carried out, that stands and the status has its epoch. Otherwise it will be
// rejected as outdated.
func (h *Host) Withdraw(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	if err := workload.ValidName("workload", name); err != nil {
		return workload.Status{}, err
	}
	e := h.entry(name)
	done, err := e.take(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	defer done()
	r := h.record(e)
	switch {
	case r.Epoch > epoch, r.Epoch == epoch && r.State != records.Gone:
	case r.Epoch+1 == epoch && r.Last != nil && (r.State == workload.Running || r.State == workload.Stopped): // its supervisor was quicker
		r.Epoch = epoch
		if err := h.store.Put(r); err != nil {
			return workload.Status{}, err
		}
	case r.State == records.Reserved, r.Alive() && r.State != workload.Fenced: // no other tree is started beside it
	default:
		if r.Armed(h.boot) && r.Epoch+1 < epoch { // it has missed an epoch, and the new one would hide that
			if err := h.retire(ctx, &r, records.ByCession); err != nil {
				return workload.Status{}, err
			}
		}
		r.Epoch = epoch + 1
		if err := h.store.Put(r); err != nil {
			return workload.Status{}, err
		}
	}
	return h.status(e), nil
}
