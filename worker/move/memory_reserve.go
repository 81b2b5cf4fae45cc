package move

import (
	"os"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/transfer"
)

// Reserve reserves what a tree with memory m and its store need, or refuses if they do not fit.
func (a *memoryAccount) Reserve(id migration.ID, name string, m workload.Memory) error {
	all, err := a.measure()
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	room := a.availableLocked(all, id)
	store, spill, ok := room.Split(m)
	if ok {
		a.reserved[id] = reservation{tree: workload.TreeNeed(m), store: store, spill: spill}
		a.makeRoomLocked(all, name)
		return nil
	}
	need := workload.MemoryNeed(m)
	switch {
	case room.Memory < workload.TreeNeed(m) || a.cfg.Stores.Spill == "" && room.Memory < need:
		return errs.New(errs.Refused, "%s has %d MiB of memory free and %d MiB of it reserved: the service needs %d MiB, in its store and as itself",
			a.cfg.Host, all.Memory>>20, (all.Memory-room.Memory)>>20, need>>20).WithNext("choose another host or free memory on %s", a.cfg.Host)
	case a.cfg.Stores.Spill == "":
		return errs.New(errs.Refused, "stores may take %d MiB of the memory of %s, and %d MiB are left: this service's store needs %d MiB",
			all.Store>>20, a.cfg.Host, max(room.Store, 0)>>20, workload.StoreNeed(m)>>20).
			WithNext("wait for other moves to %s, raise its store_memory, or let stores spill to a disk (store_spill)", a.cfg.Host)
	}
	return errs.New(errs.Refused, "%d MiB of the service's store have room in the memory of %s, and %d MiB on the disk of %s: it needs %d MiB",
		store>>20, a.cfg.Host, room.Spill>>20, a.cfg.Stores.Spill, workload.StoreNeed(m)>>20).
		WithNext("choose another host, wait for other moves to it, or free room on its disk")
}

// StoreRoom returns the limits of a migration's store, and the function that raises them.
func (a *memoryAccount) StoreRoom(id migration.ID) transfer.Room {
	a.mu.Lock()
	defer a.mu.Unlock()
	return transfer.Room{
		Memory: uint32(a.reserved[id].store / image.PageSize), Spill: a.cfg.Stores.Spill,
		More: func(slots uint32) error { return a.grow(id, int64(slots)*image.PageSize) },
	}
}

// grow raises the reservation for a migration's store to the given total. A store holds the tree's measured size plus
// what the tree has changed since.
func (a *memoryAccount) grow(id migration.ID, store int64) error {
	all, err := a.measure()
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	had := a.reserved[id]
	measured := all
	all.Memory += had.tree + had.store - had.unused() // add back what it already uses
	room := a.availableLocked(all, id)
	left := room.Memory - had.tree
	if store > left || a.cfg.Stores.Memory > 0 && store > room.Store {
		return errs.New(errs.Refused, "the service changes so much that its store needs more than %d MiB; %s has %d MiB of memory left, and %d MiB for stores",
			had.store>>20, a.cfg.Host, max(left, 0)>>20, max(room.Store, 0)>>20).
			WithNext("choose another host, free memory on %s, or let stores spill to a disk (store_spill)", a.cfg.Host)
	}
	had.store = max(had.store, store)
	a.reserved[id] = had
	a.makeRoomLocked(measured, "")
	return nil
}

// Release ends a migration's reservation, if it has one.
func (a *memoryAccount) Release(id migration.ID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r := a.reserved[id]; r.pages != nil {
		r.pages.Close()
	}
	delete(a.reserved, id)
}

// Observe lets the account measure the used part of a reservation, so that it is not subtracted twice. store is the
// store's file, which the caller still owns. inPlace returns the bytes that the tree itself uses.
func (a *memoryAccount) Observe(id migration.ID, store *os.File, inPlace func() int64) error {
	pages, err := osfile.Duplicate(store)
	if err != nil {
		return errs.New(errs.Failed, "look at the store: %w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	r, ok := a.reserved[id]
	if !ok {
		pages.Close()
		return nil
	}
	r.pages = pages
	r.used = func() int64 { return allocated(pages) + inPlace() }
	a.reserved[id] = r
	return nil
}

// allocated returns how much memory a file in memory takes, in bytes. Holes take none.
func allocated(f *os.File) int64 {
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil {
		return 0
	}
	return st.Blocks * 512 // stat(2) counts in this unit on every file system
}
