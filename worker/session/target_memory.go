package session

import (
	"sync"

	"drover/internal/workload"
)

// widenBy is by how much a lean reservation grows at a time, in bytes.
const widenBy = 32 << 20

// leanRoom watches a reservation that is too small for the tree and its store at once. The filler gives back only the
// pages that it puts in place itself: for those that go through images, the reservation must grow.
type leanRoom struct {
	mu    sync.Mutex
	spare int64 // bytes that may go through images before it grows
	widen func(bytes int64) error
}

// reserveMemory reserves room for the tree and its store, or a lean one if this host has no more.
func (t *target) reserveMemory() error {
	id, name, m, account := t.req.Migration, t.req.Spec.Name, t.req.Inventory.Memory(), t.host.memory
	err := account.Reserve(id, name, m)
	if err == nil || !t.req.Options.MayBeLean(t.req.Inventory.Engine) || !account.ReserveLean(id, name, m) {
		return err
	}
	t.log.Info("memory is short: the store will be given back while the tree is filled in", "reserved", workload.LeanNeed(m))
	t.lean = &leanRoom{spare: workload.LeanMargin(m) / 2, widen: func(bytes int64) error { return account.Widen(id, bytes) }}
	return nil
}

// imaged makes room for so many bytes that go through images; a nil room has it. An error ends the move before its
// verdict.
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
