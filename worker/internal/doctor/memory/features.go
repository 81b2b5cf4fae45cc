package memory

import (
	"cmp"
	"context"
	"slices"

	"drover/engine/track"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/base"
	"drover/worker/internal/doctor/machine"
)

// MostWalked is how many bytes of resident memory FindKernelFeatures scans. The kernel takes about 20 ms per GiB,
// during which the process cannot map anything.
const MostWalked = 4 << 30

// FindKernelFeatures finds the kinds of memory that the tree uses and older kernels lack. It scans the smallest
// processes first, since one match is enough and the C library gives most processes the same kinds. A tree too large to
// scan is assumed to use all.
func FindKernelFeatures(ctx context.Context, tree *base.Tree) error {
	procs := slices.SortedFunc(slices.Values(tree.Procs), func(a, b base.Process) int { return cmp.Compare(a.RSS, b.RSS) })
	for _, kind := range []struct {
		name  string
		since string // the kernel's version
		has   func(pid int) (bool, error)
	}{{workerapi.Droppable, "6.11", hasDroppable}, {workerapi.Guarded, "6.13", track.HasGuards}} {
		if machine.OlderKernel(tree.Inv.Engine.Kernel, kind.since) {
			continue
		}
		left := int64(MostWalked)
		for _, p := range procs {
			if err := ctx.Err(); err != nil {
				return err
			}
			left -= p.RSS
			has, err := left < 0, error(nil)
			if !has {
				has, err = kind.has(p.Pid)
			}
			if has {
				tree.Inv.Needs = append(tree.Inv.Needs, kind.name)
				break
			}
			if err != nil && !base.IsGone(err) {
				return err
			}
		}
	}
	return nil
}

// hasDroppable reports whether a process has a mapping with MAP_DROPPABLE.
func hasDroppable(pid int) (bool, error) {
	return proc.HasVMFlag(pid, "dp")
}
