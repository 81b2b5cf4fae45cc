package move

import "drover/internal/model/migration"

// Lend grants working memory to an outgoing migration: up to most bytes of unreserved memory, but no fewer than
// min(least, most). Call Repay once it is allocated and so no longer counts as free.
func (a *memoryAccount) Lend(id migration.ID, least, most int64) int64 {
	free, err := a.cfg.Free()
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.granted, id)
	bytes := least
	if err == nil {
		bytes = max(least, a.unpromisedLocked(a.withoutCacheLocked(free).Memory)-reserve)
	}
	bytes = min(bytes, most)
	a.granted[id] = bytes
	return bytes
}

// Repay ends a migration's grant from Lend.
func (a *memoryAccount) Repay(id migration.ID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.granted, id)
}

// unpromisedLocked returns the part of free that is neither reserved nor granted.
func (a *memoryAccount) unpromisedLocked(free int64) int64 {
	for _, r := range a.reserved {
		free -= r.unused()
	}
	for _, bytes := range a.granted {
		free -= bytes
	}
	return free
}
