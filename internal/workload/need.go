package workload

import "cmp"

// besides is what CRIU and a session need for themselves, in bytes.
const besides = 64 << 20

// Memory is how much memory a tree has, in bytes: what is the program's own, also if it is swapped out. Pages of files, which the kernel reads
// again, do not count.
type Memory struct {
	// Distinct counts each page once, however many of the tree's processes share it: so much it takes where it is, and so much is sent.
	Distinct int64
	// Apart is the most that it takes where it is rebuilt. There, pages that processes have shared since a fork are each one's own, and shared memory
	// is in the images too until the tree runs. The files in its own file systems in memory count as well. 0 is as much as Distinct.
	Apart int64
}

// MemoryNeed is how much free memory, in bytes, a host should have to take a tree with that memory: while it is rebuilt its
// pages exist twice, in the store and in the tree, and CRIU and the session need some for themselves.
func MemoryNeed(m Memory) int64 { return TreeNeed(m) + StoreNeed(m) }

// TreeNeed is the part of MemoryNeed that nothing but memory will do for.
func TreeNeed(m Memory) int64 { return Rebuilt(m) + besides }

// Rebuilt returns the most that the tree takes of its new host's memory once its move is over.
func Rebuilt(m Memory) int64 { return max(cmp.Or(m.Apart, m.Distinct), 0) }

// LeanNeed returns the free memory that will do if the target gives the store back while it fills in the running tree.
func LeanNeed(m Memory) int64 { return min(MemoryNeed(m), TreeNeed(m)+LeanMargin(m)) }

// LeanMargin returns the part of LeanNeed that is for pages that exist twice all the same: those on their way from the
// store to the tree, and those that go through CRIU's images.
func LeanMargin(m Memory) int64 { return 128<<20 + StoreNeed(m)/16 }

// StoreNeed is the part of MemoryNeed that is the store: it may have a limit of its own, or stand on a disk.
func StoreNeed(m Memory) int64 { return max(m.Distinct, 0) }

// Room is what a host has free for trees that come, in bytes.
type Room struct {
	Memory int64 // for trees and stores
	Store  int64 // as much of it may hold stores
	Spill  int64 // of a disk, for what of a store has no room in memory; 0 if a store may not be on a disk
}

// Split says how much of the store of a tree with that memory would stand in memory and how much on the disk; ok is false if it
// does not fit, or the tree does not.
func (r Room) Split(m Memory) (memory, disk int64, ok bool) {
	left := r.Memory - TreeNeed(m)
	memory = min(StoreNeed(m), max(r.Store, 0), max(left, 0))
	disk = StoreNeed(m) - memory
	return memory, disk, left >= 0 && (disk == 0 || disk <= r.Spill)
}

// FitsLean says whether a tree with that memory fits if its store, all of it in memory, is given back as it is filled in.
func (r Room) FitsLean(m Memory) bool { return r.Memory >= LeanNeed(m) && r.Store >= StoreNeed(m) }
