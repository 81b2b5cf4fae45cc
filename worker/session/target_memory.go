package session

import (
	"sync"

	"drover/internal/workload"
)

// widenBy is the step by which a lean reservation grows, in bytes.
const widenBy = 32 << 20

// leanRoom tracks a memory reservation that is too small for both the tree and its store. The filler frees only the
// store pages that it places itself, so the reservation must grow for pages that go through images.
type leanRoom struct {
	mu    sync.Mutex
	spare int64 // bytes that may go through images before it grows
	widen func(bytes int64) error
}

// reserveMemory reserves memory for the tree and its store, falling back to a lean reservation.
func (t *target) reserveMemory() error {
	id, name, m, account := t.req.Migration, t.req.Spec.Name, t.req.Inventory.Memory(), t.host.memory
	err := account.Reserve(id, name, m)
	if err == nil || !t.req.Options.MayBeLean(t.req.Inventory.Engine) || !account.ReserveLean(id, name, m) {
		return err
	}
	t.log.Info("memory is short: the page store will be freed as the tree's memory is filled", "reserved", workload.LeanNeed(m))
	t.lean = &leanRoom{spare: workload.LeanMargin(m) / 2, widen: func(bytes int64) error { return account.Widen(id, bytes) }}
	return nil
}

// imaged accounts for bytes that go through images, and grows the reservation as needed. It does nothing on nil. An
// error fails the move before the verdict.
func (l *leanRoom) imaged(bytes int) error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.spare -= 2 * int64(bytes); l.spare < 0; l.spare += widenBy { // in the store and in an image
		if err := l.widen(widenBy); err != nil {
			return err
		}
	}
	return nil
}
