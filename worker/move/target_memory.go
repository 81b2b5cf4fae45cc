package move

import (
	"sync"

	"drover/internal/model/workload"
)

// widenBy is the step by which a lean reservation grows, in bytes.
const widenBy = 32 << 20

// leanReservation tracks a lean reservation: one too small to hold the tree and its page store at once. That works because the
// filler frees each store page as it copies it into the tree. Pages that CRIU restores from image files are not freed
// that way, so the reservation must grow for them.
type leanReservation struct {
	mu    sync.Mutex
	spare int64 // bytes left for pages in image files before the reservation must grow
	widen func(bytes int64) error
}

// reserveMemory reserves memory for the tree and its store, falling back to a lean reservation.
func (l *liveTarget) reserveMemory() error {
	id := l.t.req.Migration
	name := l.t.req.Spec.Name
	m := l.t.req.Inventory.Memory()
	account := l.t.host.memory
	err := account.Reserve(id, name, m)
	if err == nil || !l.t.req.Options.MayBeLean(l.t.req.Inventory.Engine) || !account.ReserveLean(id, name, m) {
		return err
	}
	l.t.log.Info("memory is short: the page store will be freed as the tree's memory is filled", "reserved", workload.LeanNeed(m))
	l.lean = &leanReservation{spare: workload.LeanMargin(m) / 2, widen: func(bytes int64) error { return account.Widen(id, bytes) }}
	return nil
}

// imaged accounts for bytes written to CRIU's image files, and grows the reservation as needed. It does nothing on a
// nil receiver. An error fails the move before the verdict.
func (l *leanReservation) imaged(bytes int) error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.spare -= 2 * int64(bytes); l.spare < 0; l.spare += widenBy { // counted twice: store and image file
		if err := l.widen(widenBy); err != nil {
			return err
		}
	}
	return nil
}
