package workload

import "cmp"

// besides is what CRIU and a session need for themselves, in bytes.
const besides = 64 << 20

// Memory is a tree's own memory in bytes, including swap. It excludes file pages, which the kernel can read again.
type Memory struct {
	// Distinct counts each page once, however many processes share it. This is the tree's current usage, and the amount
	// to send.
	Distinct int64
	// Apart is the peak usage after a restore. Pages shared since a fork then count once per process, and shared memory
	// is also in the images until the tree runs. It includes the tree's in-memory file systems. 0 means the same as
	// Distinct.
	Apart int64
}

// MemoryNeed returns the free bytes that a host should have to receive a tree. During the restore each page exists in
// both the store and the tree, and CRIU and the session need some memory too.
func MemoryNeed(m Memory) int64 { return TreeNeed(m) + StoreNeed(m) }

// TreeNeed returns the part of MemoryNeed that cannot spill to disk.
func TreeNeed(m Memory) int64 { return Rebuilt(m) + besides }

// Rebuilt returns the most memory that the tree uses on its new host after the move.
func Rebuilt(m Memory) int64 { return max(cmp.Or(m.Apart, m.Distinct), 0) }

// LeanNeed returns the free memory required if the target frees the store while it fills the running tree.
func LeanNeed(m Memory) int64 { return min(MemoryNeed(m), TreeNeed(m)+LeanMargin(m)) }

// LeanMargin returns the part of LeanNeed for pages that still exist twice: those being filled and those in CRIU's
// images.
func LeanMargin(m Memory) int64 { return 128<<20 + StoreNeed(m)/16 }

// StoreNeed returns the store's part of MemoryNeed. The store may have its own limit, and may spill to disk.
func StoreNeed(m Memory) int64 { return max(m.Distinct, 0) }

// Room is a host's free capacity for incoming trees, in bytes.
type Room struct {
	Memory int64 // for trees and stores
	Store  int64 // part of Memory that stores may use
	Spill  int64 // disk space for stores; 0 if spilling is not allowed
}

// Split divides a tree's store between memory and disk. ok is false if the store or the tree does not fit.
func (r Room) Split(m Memory) (memory, disk int64, ok bool) {
	left := r.Memory - TreeNeed(m)
	memory = min(StoreNeed(m), max(r.Store, 0), max(left, 0))
	disk = StoreNeed(m) - memory
	return memory, disk, left >= 0 && (disk == 0 || disk <= r.Spill)
}

// FitsLean reports whether a tree fits if its store is entirely in memory and is freed during the fill.
func (r Room) FitsLean(m Memory) bool { return r.Memory >= LeanNeed(m) && r.Store >= StoreNeed(m) }
