package tree

import (
	"context"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/volumes"
)

// InCompany is a SourceTree that can have volumes in common with other members of its set.
type InCompany interface {
	// Accompany makes it send only its part of those volumes, and leave them to the last member that goes. Call it
	// before any file is sent.
	Accompany(ctx context.Context, c *volumes.Common) error
}

// CompanyHost is a Host that can receive such trees.
type CompanyHost interface {
	// ReserveInCompany is Host.Reserve. It waits for the same call of each mate.
	ReserveInCompany(ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID, c *volumes.Common) (Reservation, error)
}
