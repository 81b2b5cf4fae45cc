package move

import (
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// ReserveLean reserves only workload.LeanNeed, and reports whether that fits. The tree must then be filled in while it
// runs, so that its store shrinks as the tree grows.
func (a *memoryAccount) ReserveLean(id migration.ID, name string, m workload.Memory) bool {
	all, err := a.measure()
	if err != nil || a.cfg.Limit > 0 { // the filler watches the kernel's free memory, not Limit
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.availableLocked(all, id).FitsLean(m) {
		return false
	}
	store := workload.StoreNeed(m)
	a.reserved[id] = reservation{tree: workload.LeanNeed(m) - store, store: store}
	a.makeRoomLocked(all, name)
	return true
}

// Widen adds bytes to a lean reservation.
func (a *memoryAccount) Widen(id migration.ID, bytes int64) error {
	all, err := a.measure()
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	r, ok := a.reserved[id]
	r.tree += bytes
	if !ok || r.unused() > a.availableLocked(all, id).Memory {
		return errs.New(errs.Refused, "the service's memory goes through CRIU's images, so it exists twice, and %s has only %d MiB free",
			a.cfg.Host, all.Memory>>20).WithNext("choose another host or free memory on %s", a.cfg.Host)
	}
	a.reserved[id] = r
	a.makeRoomLocked(all, "")
	return nil
}
