package podman

import (
	"context"

	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/internal/files/volumes"
)

// Settle implements Arrival. The manager creates the container around the received layer and log.
func (s *arrival) Settle(ctx context.Context) error {
	exported := s.importer.records.Load()
	if exported == nil {
		return errs.New(errs.Failed, "the container's records have not come")
	}
	c, dir := *s.Record.Place.Container, standIn(s.Host, s.Record.Spec.Name)
	return s.withRecords(*exported, func() error { return managerOf(s.Record.Spec).Create(ctx, c, *exported, dir) })
}

// syncStore flushes the manager's directory, in which the layer is received.
func (s *arrival) syncStore() error {
	disk := volumes.Volume{Volume: workload.Volume{Host: s.Record.Place.Container.Store, Shared: true}}
	return disk.Sync()
}
