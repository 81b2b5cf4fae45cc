package move

import (
	"cmp"
	"context"
	"slices"
	"time"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/transfer"
	workerapi "drover/worker/api"
)

const (
	// reserve is how many bytes must stay free beyond the cache and all reservations.
	reserve = 512 << 20
	// watchEvery is the interval for checking expiry and memory pressure.
	watchEvery = time.Second
)

// cacheEntry holds one workload's cached pages.
type cacheEntry struct {
	account  *memoryAccount
	workload string
	epoch    migration.Epoch
	stop     context.CancelFunc // cancels filling the entry

	// guarded by the account's lock
	bytes int64
	until time.Time
	pages *transfer.Kept // nil while the entry is being filled
}

// Cache replaces a workload's cached pages, if there is room. It takes ownership of pages.
func (a *memoryAccount) Cache(name string, epoch migration.Epoch, pages *transfer.Kept) {
	if pages == nil {
		return
	}
	e := &cacheEntry{account: a, workload: name, epoch: epoch, bytes: int64(pages.Pages()) * image.PageSize, pages: pages, stop: func() {}}
	if err := a.mayCache(e, e.bytes, 0); err != nil { // already allocated
		a.cfg.Log.Info("pages are not cached", "workload", name, "reason", err)
		a.Discard(pages)
		return
	}
	a.cfg.Log.Info("pages are cached", "workload", name, "bytes", e.bytes, "for", a.cfg.Stores.Keep)
	a.put(e)
}

// Begin puts an empty entry into the cache, which the caller fills: it calls Grow before it takes memory, and Finish at
// the end. stop is called when the entry is dropped.
func (a *memoryAccount) Begin(name string, epoch migration.Epoch, stop context.CancelFunc) *cacheEntry {
	e := &cacheEntry{account: a, workload: name, epoch: epoch, stop: stop}
	a.put(e)
	return e
}

// Grow raises the entry's total size to bytes, if there is room.
func (e *cacheEntry) Grow(bytes int64) error {
	if err := e.account.mayCache(e, bytes, bytes-e.bytes); err != nil {
		return err
	}
	e.account.mu.Lock()
	defer e.account.mu.Unlock()
	e.bytes = bytes
	return nil
}

// Finish completes the entry and takes ownership of pages. nil removes the entry.
func (e *cacheEntry) Finish(pages *transfer.Kept) {
	a := e.account
	a.mu.Lock()
	defer a.mu.Unlock()
	current := a.cache[e.workload] == e
	switch {
	case pages != nil && current:
		e.pages = pages
		e.bytes = int64(pages.Pages()) * image.PageSize
		e.until = time.Now().Add(a.cfg.Stores.Keep)
	case current:
		delete(a.cache, e.workload)
	case pages != nil: // the entry was dropped meanwhile
		a.Discard(pages)
	}
}

func (a *memoryAccount) put(e *cacheEntry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-a.closed:
		a.release(e)
		return
	default:
	}
	e.until = time.Now().Add(a.cfg.Stores.Keep)
	if old := a.cache[e.workload]; old != nil {
		a.release(old)
	}
	a.cache[e.workload] = e
	if !a.watched {
		a.watched = true
		a.work.Go(a.watch)
	}
}

// mayCache checks that the entry may grow to bytes, of which more are still to be allocated.
func (a *memoryAccount) mayCache(e *cacheEntry, bytes, more int64) error {
	if a.cfg.Stores.Keep <= 0 {
		return errs.New(errs.Refused, "the page cache of %s is off (keep_store)", a.cfg.Host)
	}
	free, err := a.cfg.Free()
	if err != nil {
		return errs.New(errs.Failed, "measure the free memory of %s: %w", a.cfg.Host, err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	stores := a.cfg.Stores.Memory
	free = a.unpromisedLocked(free)
	for _, r := range a.reserved {
		stores -= r.store
	}
	for _, other := range a.cache {
		if other.workload != e.workload {
			stores -= other.bytes
		}
	}
	if free-more < reserve || a.cfg.Stores.Memory > 0 && bytes > stores {
		return errs.New(errs.Refused, "%d MiB cannot be cached: %s has %d MiB of memory left", bytes>>20, a.cfg.Host, max(free, 0)>>20)
	}
	return nil
}

// Take removes the pages of a workload from the cache and returns them, nil if there are none.
func (a *memoryAccount) Take(name string) *transfer.Kept {
	a.mu.Lock()
	defer a.mu.Unlock()
	e := a.cache[name]
	if e == nil || e.pages == nil {
		return nil
	}
	delete(a.cache, name)
	return e.pages
}

// Forget drops the cached pages of workloads that were removed or now run here.
func (a *memoryAccount) Forget(workloads ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range workloads {
		if e := a.cache[name]; e != nil {
			a.dropLocked(e, "the service was removed or runs here")
		}
	}
}

// Cached lists the complete entries of the cache, by workload.
func (a *memoryAccount) Cached() []workerapi.Kept {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []workerapi.Kept
	for _, e := range a.cache {
		if e.pages != nil {
			all = append(all, workerapi.Kept{Workload: e.workload, Epoch: e.epoch, Bytes: e.bytes, Until: e.until})
		}
	}
	slices.SortFunc(all, func(a, b workerapi.Kept) int { return cmp.Compare(a.Workload, b.Workload) })
	return all
}

// Close drops the cache and waits until its memory is freed. Later additions are dropped at once.
func (a *memoryAccount) Close() {
	a.mu.Lock()
	select {
	case <-a.closed:
	default:
		close(a.closed)
	}
	for _, e := range a.cache {
		delete(a.cache, e.workload)
		a.release(e)
	}
	a.mu.Unlock()
	a.work.Wait()
}

// dropLocked removes an entry from the cache.
func (a *memoryAccount) dropLocked(e *cacheEntry, why string) {
	a.cfg.Log.Info("pages are removed from the cache", "workload", e.workload, "bytes", e.bytes, "reason", why)
	delete(a.cache, e.workload)
	a.release(e)
}

// release cancels the filling of a removed entry and frees its pages.
func (a *memoryAccount) release(e *cacheEntry) {
	e.stop()
	a.Discard(e.pages)
}

// Discard frees pages in the background, because that is slow. pages may be nil.
func (a *memoryAccount) Discard(pages *transfer.Kept) {
	if pages == nil {
		return
	}
	a.work.Go(func() {
		if err := pages.Close(); err != nil {
			a.cfg.Log.Warn("cannot free cached pages", "error", err)
		}
	})
}

// makeRoomLocked evicts the oldest entries until the cache fits beside the reservations. all is the result of measure.
// The incoming workload's entry stays, because it becomes part of its store.
func (a *memoryAccount) makeRoomLocked(all workload.Room, coming string) {
	left := a.availableLocked(all, "")
	for {
		var oldest *cacheEntry
		total := int64(0)
		for _, e := range a.cache {
			if e.workload == coming {
				continue
			}
			total += e.bytes
			if oldest == nil || e.until.Before(oldest.until) {
				oldest = e
			}
		}
		if oldest == nil || total <= left.Memory-reserve && (a.cfg.Stores.Memory == 0 || total <= left.Store) {
			return
		}
		a.dropLocked(oldest, "the memory is needed")
	}
}

// watch drops old entries, and those whose memory the host needs, until the cache is empty.
func (a *memoryAccount) watch() {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-a.closed:
			return
		}
		if a.tidy() {
			return
		}
	}
}

// tidy evicts expired and excess entries, and reports whether the cache is now empty.
func (a *memoryAccount) tidy() (empty bool) {
	free, err := a.cfg.Free()
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	for _, e := range a.cache {
		if e.pages != nil && now.After(e.until) {
			a.dropLocked(e, "expired")
		}
	}
	if err == nil {
		a.makeRoomLocked(a.withoutCacheLocked(free), "")
	}
	a.watched = len(a.cache) > 0
	return !a.watched
}
