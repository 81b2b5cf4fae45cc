package service

import (
	"context"

	"drover/internal/model/workload"
)

// Pin stops the next boot from starting the service of a workload that is about to get restore points. By that boot the
// workload may have been recovered on another host, without this host knowing.
func (sc *managerController) Pin(ctx context.Context, name string) error {
	e, unknown := sc.Registry.Listed(name)
	if unknown != nil || e.Record().Service.Name == "" {
		return nil // nothing of it starts here
	}
	unlock, err := e.Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := e.Record()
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
	return sc.Here.Store.Put(r)
}

// Unpin lets boots start a local workload's service again, once it no longer gets restore points.
func (sc *managerController) Unpin(ctx context.Context, name string) error {
	e, err := sc.Registry.Listed(name)
	if err != nil || !e.Record().Service.Pinned {
		return nil // a workload that is not here has nothing pinned
	}
	unlock, err := e.Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := e.Record()
	if !r.Service.Pinned || r.State == workload.Lost {
		return nil
	}
	if err := r.Service.Unpin(ctx); err != nil {
		return err
	}
	r.Service.Pinned = false
	return sc.Here.Store.Put(r)
}
