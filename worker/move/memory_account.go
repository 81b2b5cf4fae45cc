package move

import (
	"log/slog"
	"os"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// memoryConfig is what an memoryAccount needs to know of its host.
type memoryConfig struct {
	Host string // the host's name
	// Free returns the memory that the host could still give to trees, in bytes. Reservations are not subtracted.
	Free func() (int64, error)
	// Limit caps the total bytes reserved for incoming trees; 0 means all free memory.
	Limit  int64
	Stores Stores
	Log    *slog.Logger
}

// Stores configures where the page stores of incoming trees are kept.
type Stores struct {
	// Memory caps the total bytes of memory for stores; 0 means all free memory.
	Memory int64
	// Spill is a directory on disk that takes, encrypted, what does not fit in memory. If it is "", such a tree is
	// refused.
	Spill string
	// Keep is how long the page cache keeps an entry; 0 turns it off. The cache counts towards Memory.
	Keep time.Duration
	// SpillFree returns the free bytes on that disk. Reservations are not subtracted. It may be nil if Spill is "".
	SpillFree func() (int64, error)
}

// memoryAccount is a host's memory accounting. All its methods may be called from several goroutines at once.
type memoryAccount struct {
	cfg    memoryConfig
	closed chan struct{}
	work   sync.WaitGroup // frees pages, and watches the cache

	mu       sync.Mutex // guards what follows
	reserved map[migration.ID]reservation
	granted  map[migration.ID]int64 // bytes granted to outgoing migrations
	cache    map[string]*cacheEntry // by workload
	watched  bool                   // watch is running
}

// newMemoryAccount makes an account without reservations, with an empty cache.
func newMemoryAccount(cfg memoryConfig) *memoryAccount {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	return &memoryAccount{cfg: cfg, closed: make(chan struct{}), reserved: map[migration.ID]reservation{}, granted: map[migration.ID]int64{}, cache: map[string]*cacheEntry{}}
}

// reservation is the memory and disk space reserved for a migration, in bytes.
type reservation struct {
	tree  int64 // memory for the tree itself
	store int64 // memory for its store
	spill int64 // disk space for its store
	// used returns how much of tree and store is in use, and so no longer reported as free. nil means 0.
	used  func() int64
	pages *os.File // the store's file, read by used and owned by the reservation
}

// unused returns the reserved memory that is not in use yet.
func (r reservation) unused() int64 {
	if r.used == nil {
		return r.tree + r.store
	}
	return max(0, r.tree+r.store-r.used())
}

// Room returns the room available for incoming trees.
func (a *memoryAccount) Room() (workload.Room, error) {
	all, err := a.measure()
	if err != nil {
		return all, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.availableLocked(all, ""), nil
}

// Reserved returns the bytes of memory reserved for migrations.
func (a *memoryAccount) Reserved() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	var sum int64
	for _, r := range a.reserved {
		sum += r.tree + r.store
	}
	return sum
}

// measure returns the host's room, counting the cache as free and not subtracting reservations.
func (a *memoryAccount) measure() (all workload.Room, err error) {
	free, err := a.cfg.Free()
	if err != nil {
		return all, errs.New(errs.Failed, "measure the free memory of %s: %w", a.cfg.Host, err)
	}
	a.mu.Lock()
	all = a.withoutCacheLocked(free)
	a.mu.Unlock()
	if a.cfg.Stores.Spill != "" {
		if all.Spill, err = a.cfg.Stores.SpillFree(); err != nil {
			return all, errs.New(errs.Failed, "measure the free disk space of %s: %w", a.cfg.Stores.Spill, err)
		}
	}
	return all, nil
}

// withoutCacheLocked returns the room that there would be with an empty cache, given the host's free memory.
func (a *memoryAccount) withoutCacheLocked(free int64) (all workload.Room) {
	all.Memory = free
	for _, e := range a.cache {
		all.Memory += e.bytes
	}
	all.Store = all.Memory
	if a.cfg.Stores.Memory > 0 {
		all.Store = a.cfg.Stores.Memory
	}
	return all
}

// availableLocked subtracts every reservation but except's from all. Free memory is reduced by their unused part, and
// configured limits by their full size.
func (a *memoryAccount) availableLocked(all workload.Room, except migration.ID) workload.Room {
	allowed := a.cfg.Limit
	for id, r := range a.reserved {
		if id != except {
			allowed -= r.tree + r.store
			all.Memory -= r.unused()
			all.Spill -= r.spill
			if a.cfg.Stores.Memory > 0 {
				all.Store -= r.store
			}
		}
	}
	for _, bytes := range a.granted {
		all.Memory -= bytes
	}
	if a.cfg.Limit > 0 {
		all.Memory = min(all.Memory, allowed)
	}
	return workload.Room{Memory: all.Memory, Store: min(all.Store, all.Memory), Spill: max(all.Spill, 0)}
}
