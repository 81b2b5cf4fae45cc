package service

import (
	"context"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/worker/files/volumes"
	"drover/worker/resources"
)

// ShareVolumes declares the volumes that the tree has in common with other members of its set. It then sends only
// its share of them, and leaves their removal to the last member that goes. Call it before any file is sent.
func (src *Source) ShareVolumes(ctx context.Context, c *volumes.Common) error {
	return src.svc.withLock(ctx, func() error {
		r := src.svc.Record()
		if r.Migration != src.id || r.Role != migration.Source {
			return errs.New(errs.Conflict, "migration %s has no copy of service %s any more", src.id, src.svc.Name)
		}
		r.Place.CommonVolumes = c
		if err := resources.CheckCommonVolumes(r.Place); err != nil {
			return err
		}
		return src.svc.host.here.Store.Put(r)
	})
}

// commonVolumes returns the volumes that the workload shares with others that move together with it, or nil.
func (src *Source) commonVolumes() *volumes.Common {
	if c := src.svc.Record().Place.CommonVolumes; c != nil && c.Own.Migration == src.id {
		return c
	}
	return nil
}

// writers lists the processes that may write the tree's files.
func (src *Source) writers() []int {
	pids := src.record.Pids()
	if c := src.commonVolumes(); c != nil {
		for _, m := range c.Mates {
			pids = append(pids, src.svc.host.here.Store.Get(m.Name).Pids()...)
		}
	}
	return pids
}
