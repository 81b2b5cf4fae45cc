package container

import (
	"context"

	"drover/internal/errs"
	"drover/worker/driver/container/manager"
	"drover/worker/files/volumes"
	"drover/worker/records"
)

// Settle implements Arrival. The manager creates the container around the received layer and log.
func (s *arrival) Settle(ctx context.Context) error {
	exported := s.importer.records.Load()
	if exported == nil {
		return errs.New(errs.Failed, "the container's records have not come")
	}
	r := s.Host.Store.Get(s.Record.Spec.Name)
	return s.createEnded(ctx, &r, *exported)
}

// createEnded makes the manager create r's container without a tree.
func (s *arrival) createEnded(ctx context.Context, r *records.Record, exported manager.Records) error {
	return s.withRecords(exported, func() error {
		c, err := managerOf(r.Spec).Restorer.Create(ctx, *r.Place.Container, exported, shimDir(s.Host, r.Spec.Name))
		if err != nil {
			return err
		}
		return s.recordChosen(r, c)
	})
}

// syncStore flushes the manager's directory, in which the layer is received.
func (s *arrival) syncStore() error {
	disk := volumes.Volume{Host: s.Record.Place.Container.Store, Shared: true}
	return disk.Sync()
}
