package doctor

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"drover/engine/track"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// maxWalked is how many bytes of resident memory findKernelFeatures scans. The kernel takes about 20 ms per GiB,
// during which the process cannot map anything.
const maxWalked = 4 << 30

// findKernelFeatures finds the kinds of memory that the tree uses and older kernels lack. It scans the smallest
// processes first, since one match is enough and the C library gives most processes the same kinds. A tree too large to
// scan is assumed to use all.
func findKernelFeatures(ctx context.Context, tree *check.Tree) error {
	if check.DeniesWriteExec(tree) && !slices.Contains(tree.Inv.Needs, workerapi.WriteExecDenied) {
		tree.Inv.Needs = append(tree.Inv.Needs, workerapi.WriteExecDenied)
	}
	procs := slices.SortedFunc(slices.Values(tree.Procs), func(a, b check.Process) int { return cmp.Compare(a.RSS, b.RSS) })
	for _, kind := range []struct {
		name  string
		since string // the kernel's version
		has   func(pid int) (bool, error)
	}{{workerapi.Droppable, "6.11", hasDroppable}, {workerapi.Guarded, "6.13", track.HasGuards}} {
		if check.OlderKernel(tree.Inv.Engine.Kernel, kind.since) {
			continue
		}
		left := int64(maxWalked)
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
			if err != nil && !check.IsGone(err) {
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

// noteSeals records a file that is a memfd with MFD_NOEXEC_SEAL. Other memfds are executable, unless their mode was changed.
func noteSeals(tree *check.Tree, path string, mode uint32) {
	if strings.HasPrefix(path, "/memfd:") && mode&0o777 == 0o666 && !slices.Contains(tree.Inv.Needs, workerapi.ExecSealed) {
		tree.Inv.Needs = append(tree.Inv.Needs, workerapi.ExecSealed)
	}
}
