package doctor

import (
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/files"
	"drover/worker/tree/settings"
)

// measureMemory records in the inventory how much memory a tree uses. That includes its own tmpfs mounts.
func measureMemory(tree *check.Tree) {
	m := settings.MemoryOf(tree.Pids())
	tree.Inv.RSS, tree.Inv.Distinct = m.Apart, m.Distinct
	if tree.HasOwnMounts() {
		tree.Inv.RSS += files.TmpfsUsed(tree.Procs[0].Pid)
	}
}

// checkFree checks that a target has enough memory for the tree and for the store, the buffer in which the tree's pages
// arrive.
func checkFree(f *check.Findings, inv workerapi.Inventory, facts workerapi.HostFacts) {
	need := workload.MemoryNeed(inv.Memory())
	_, disk, ok := facts.Room().Split(inv.Memory())
	lean := !ok && facts.Lean && inv.Engine.LazyPages
	if lean {
		need = workload.LeanNeed(inv.Memory())
	}
	switch {
	case lean && facts.Room().FitsLean(inv.Memory()):
		f.OK("memory", "%d MiB free, %d MiB needed: the store is given back while the service is filled in, which rules out --fill held",
			facts.MemoryFree/check.Mebibyte, need/check.Mebibyte)
	case !ok && facts.Stores != nil:
		f.Refuse("memory", "free some, raise the target's store_memory, allow or free room for store_spill, or choose another target",
			"%d MiB free, %d MiB of it for stores and %d MiB of a disk; %d MiB needed, %d MiB of it for the store", facts.MemoryFree/check.Mebibyte,
			facts.Stores.Memory/check.Mebibyte, facts.Stores.Spill/check.Mebibyte, need/check.Mebibyte, workload.StoreNeed(inv.Memory())/check.Mebibyte)
	case !ok:
		f.Refuse("memory", "free some, or choose another target", "%d MiB free, %d MiB needed", facts.MemoryFree/check.Mebibyte, need/check.Mebibyte)
	case disk > 0:
		f.OK("memory", "%d MiB free, %d MiB needed, %d MiB of it on a disk, encrypted", facts.MemoryFree/check.Mebibyte, need/check.Mebibyte, disk/check.Mebibyte)
	default:
		f.OK("memory", "%d MiB free, %d MiB needed", facts.MemoryFree/check.Mebibyte, need/check.Mebibyte)
	}
}

// checkFreeForStart refuses, for a cold move, a target that has less memory free than the workload uses now.
func checkFreeForStart(f *check.Findings, inv workerapi.Inventory, facts workerapi.HostFacts) {
	if used := inv.Memory().Distinct; used > facts.MemoryFree {
		f.Undecided("memory", "memory:"+facts.Name, "free some, or choose another target", "%d MiB free, and it uses %d MiB on %s", facts.MemoryFree/check.Mebibyte, used/check.Mebibyte, inv.Host)
	}
}
