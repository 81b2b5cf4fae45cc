package settings

import (
	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
)

// This file measures how much memory trees have.

const (
	// worthAWalk is how many bytes a tree's processes must possibly share through fork before MemoryOf measures the sharing,
	// which makes the kernel walk their page tables.
	worthAWalk = 64 << 20
	// maxWalked is the resident memory, in bytes, of the largest tree whose page tables are walked to measure sharing.
	// The kernel takes some 20 ms for each GiB of each process, and the process cannot map memory meanwhile.
	maxWalked = 32 << 30
)

// MemoryOf measures the memory of a tree's processes, ignoring those that have ended. Shared memory counts once if any
// process has it mapped, touched or not. If the tree is too large to walk, private pages shared since a fork count once
// per process.
func MemoryOf(pids []int) workload.Memory {
	var private, largest, resident int64
	shared := map[[2]uint64]int64{} // by device and inode
	for _, pid := range pids {
		s := proc.Status(pid)
		own := s.Anonymous()
		private, largest, resident = private+own, max(largest, own), resident+s.Bytes("VmRSS")
		addShared(pid, shared)
	}
	all := int64(0)
	for _, bytes := range shared {
		all += bytes
	}
	m := workload.Memory{Distinct: private + all, Apart: private + 2*all}
	if private-largest > max(worthAWalk, m.Apart/8) && resident <= maxWalked {
		m.Distinct = all + proportional(pids)
	}
	return m
}

// proportional adds up private memory, of which each page counts once in all the processes that share it.
func proportional(pids []int) (bytes int64) {
	for _, pid := range pids {
		p := proc.MemoryTotals(pid)
		bytes += p.Bytes("Pss_Anon") + p.Bytes("SwapPss")
	}
	return bytes
}

// addShared adds the pieces of shared memory that a process has mapped, with their size.
func addShared(pid int, sizes map[[2]uint64]int64) {
	_ = proc.EachSharedMapping(pid, func(m proc.Mapping) { // one that has ended has none
		id := [2]uint64{m.Device, m.Inode} // the first System V segment of a namespace has the inode 0
		if _, known := sizes[id]; known {
			return
		}
		var fs unix.Statfs_t
		var st unix.Stat_t
		path := proc.Path(pid, "map_files/"+m.Span())
		if unix.Statfs(path, &fs) != nil || unix.Stat(path, &st) != nil {
			return // it was unmapped meanwhile
		}
		sizes[id] = 0
		if fs.Type == unix.TMPFS_MAGIC { // other mappings are of ordinary files, and are not the tree's own memory
			sizes[id] = st.Blocks * 512
		}
	})
}
