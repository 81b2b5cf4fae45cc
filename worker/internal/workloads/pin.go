package workloads

import (
	"context"

	"drover/internal/model/workload"
)

// Pin stops the next boot from starting the service of a workload that is about to get restore points. By that boot the
// workload may have been recovered on another host, without this host knowing.
func (h *Host) Pin(ctx context.Context, name string) error {
	e, unknown := h.known(name)
	if unknown != nil || h.record(e).Service.Name == "" {
		return nil // nothing of it starts here
	}
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := h.record(e)
	if r.Service.Name == "" || !r.Alive() {
		return nil
	}
	if now, err := r.Service.Now(ctx); err == nil && !r.Service.Disarmed { // for the host that recovers it
		r.Service.Boots = now.Boots
	}
	if err := r.Service.Pin(ctx); err != nil {
		return err
	}
	r.Service.Pinned = true
	return h.store.Put(r)
}

// Unprotected lets boots start a local workload's service again, once it no longer gets restore points.
func (h *Host) Unprotected(ctx context.Context, name string) error {
	e, err := h.known(name)
	if err != nil || !h.record(e).Service.Pinned {
		return nil // a workload that is not here has nothing pinned
	}
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := h.record(e)
	if !r.Service.Pinned || r.State == workload.Lost {
		return nil
	}
	if err := r.Service.Unpin(ctx); err != nil {
		return err
	}
	r.Service.Pinned = false
	return h.store.Put(r)
}
