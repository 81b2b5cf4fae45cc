package service

import (
	"cmp"
	"context"

	"drover/internal/model/workload"
)

// pin stops the next boot from starting the service of a workload that is about to get restore points. By that boot the
// workload may have been recovered on another host, without this host knowing.
func (h *Host) pin(ctx context.Context, name string) error {
	svc, unknown := h.listed(name)
	if unknown != nil || svc.Record().Service.Name == "" {
		return nil // nothing of it starts here
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := svc.Record()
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
	return h.here.Store.Put(r)
}

// unpin lets boots start a local workload's service again, once it no longer gets restore points.
func (h *Host) unpin(ctx context.Context, name string) error {
	svc, err := h.listed(name)
	if err != nil || !svc.Record().Service.Pinned {
		return nil // a workload that is not here has nothing pinned
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := svc.Record()
	if !r.Service.Pinned || r.State == workload.Lost {
		return nil
	}
	if err := r.Service.Unpin(ctx); err != nil {
		return err
	}
	r.Service.Pinned = false
	return h.here.Store.Put(r)
}

// Pin keeps a boot from starting a protected workload or its jobs.
func (h *Host) Pin(ctx context.Context, name string) error {
	return cmp.Or(h.attached.Protect(ctx, name), h.pin(ctx, name)) // a refused job leaves no service unpinned
}

// Unprotected undoes Pin.
func (h *Host) Unprotected(ctx context.Context, name string) error {
	h.attached.Unprotect(ctx, name)
	return h.unpin(ctx, name)
}
