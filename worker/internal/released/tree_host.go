package released

import (
	"context"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/volumes"
	"drover/worker/internal/tree"
)

// HostView gives a live host the methods that a released one had. A public package's Host can embed it.
type HostView struct{ live tree.Host }

// HostOf returns the released view of a live host.
func HostOf(live tree.Host) HostView { return HostView{live} }

// Lend implements Host.
func (v HostView) Lend(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (SourceTree, error) {
	source, err := v.live.Acquire(ctx, name, epoch, id)
	if err != nil {
		return nil, err
	}
	return SourceOf(source), nil
}

// LendCold calls tree.Host.AcquireCold.
func (v HostView) LendCold(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (SourceTree, error) {
	source, err := v.live.AcquireCold(ctx, name, epoch, id)
	if err != nil {
		return nil, err
	}
	return SourceOf(source), nil
}

// Reserve implements Host.
func (v HostView) Reserve(ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID) (Reservation, error) {
	return v.ReserveInCompany(ctx, inv, epoch, id, nil)
}

// ReserveInCompany calls tree.Host.Reserve with common volumes.
func (v HostView) ReserveInCompany(ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID, common *volumes.Common) (Reservation, error) {
	reservation, err := v.live.Reserve(ctx, inv, epoch, id, common)
	if err != nil {
		return nil, err
	}
	return reservationOf(reservation), nil
}

// Find implements Host.
func (v HostView) Find(ctx context.Context, id migration.ID) (SourceTree, Reservation, error) {
	source, reservation, err := v.live.Find(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	return SourceOf(source), reservationOf(reservation), nil
}

// Parts implements Host.
func (v HostView) Parts(ctx context.Context) []tree.Part { return v.live.Parts(ctx) }

// Vacate calls tree.Host.Vacate.
func (v HostView) Vacate(ctx context.Context, id migration.ID) error { return v.live.Vacate(ctx, id) }

// Resign calls tree.Host.Resign.
func (v HostView) Resign(ctx context.Context, id migration.ID) error { return v.live.Resign(ctx, id) }

// Reclaimed calls tree.Host.Reclaimed.
func (v HostView) Reclaimed(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	return v.live.Reclaimed(ctx, id, epoch)
}

// LiveHost adapts a released host to the live interface. A host that only embeds a HostView is not unwrapped, because it
// may override methods. It loses nothing by that: the trees that it returns are unwrapped.
func LiveHost(h Host) tree.Host {
	switch h := h.(type) {
	case nil:
		return nil
	case HostView:
		return h.live
	}
	return foreignHost{h}
}

// foreignHost implements tree.Host with a released Host and whichever optional methods that has.
type foreignHost struct{ Host }

func (a foreignHost) Acquire(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (tree.SourceTree, error) {
	source, err := a.Lend(ctx, name, epoch, id)
	return LiveSource(source), err
}

func (a foreignHost) AcquireCold(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (tree.SourceTree, error) {
	impl, ok := a.Host.(interface {
		LendCold(context.Context, string, migration.Epoch, migration.ID) (SourceTree, error)
	})
	if !ok {
		return nil, tree.ErrNotCold
	}
	source, err := impl.LendCold(ctx, name, epoch, id)
	return LiveSource(source), err
}

func (a foreignHost) Reserve(ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID, common *volumes.Common) (tree.Reservation, error) {
	if common == nil {
		reservation, err := a.Host.Reserve(ctx, inv, epoch, id)
		return liveReservation(reservation), err
	}
	impl, ok := a.Host.(interface {
		ReserveInCompany(context.Context, workerapi.Inventory, migration.Epoch, migration.ID, *volumes.Common) (Reservation, error)
	})
	if !ok {
		return nil, tree.ErrNoCommonVolumes
	}
	reservation, err := impl.ReserveInCompany(ctx, inv, epoch, id, common)
	return liveReservation(reservation), err
}

func (a foreignHost) Find(ctx context.Context, id migration.ID) (tree.SourceTree, tree.Reservation, error) {
	source, reservation, err := a.Host.Find(ctx, id)
	return LiveSource(source), liveReservation(reservation), err
}

func (a foreignHost) Reclaimed(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	if impl, ok := a.Host.(interface {
		Reclaimed(context.Context, migration.ID, migration.Epoch) error
	}); ok {
		return impl.Reclaimed(ctx, id, epoch)
	}
	return nil
}

func (foreignHost) Remnants() tree.Remnants { return tree.NoRemnants{} }
