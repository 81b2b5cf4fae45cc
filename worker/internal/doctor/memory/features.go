package memory

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"drover/engine/track"
	"drover/internal/linux/kernelstate"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/base"
	"drover/worker/internal/doctor/machine"
)

// mostWalked is how many bytes of resident memory findKernelFeatures scans. The kernel takes about 20 ms per GiB,
// during which the process cannot map anything.
const mostWalked = 4 << 30

// findKernelFeatures finds the kinds of memory that the tree uses and older kernels lack. It scans the smallest
// processes first, since one match is enough and the C library gives most processes the same kinds. A tree too large to
// scan is assumed to use all.
func findKernelFeatures(ctx context.Context, tree *base.Tree) error {
	if DeniesWriteExec(tree) && !slices.Contains(tree.Inv.Needs, workerapi.WriteExecDenied) {
		tree.Inv.Needs = append(tree.Inv.Needs, workerapi.WriteExecDenied)
	}
	procs := slices.SortedFunc(slices.Values(tree.Procs), func(a, b base.Process) int { return cmp.Compare(a.RSS, b.RSS) })
	for _, kind := range []struct {
		name  string
		since string // the kernel's version
		has   func(pid int) (bool, error)
	}{{workerapi.Droppable, "6.11", hasDroppable}, {workerapi.Guarded, "6.13", track.HasGuards}} {
		if machine.OlderKernel(tree.Inv.Engine.Kernel, kind.since) {
			continue
		}
		left := int64(mostWalked)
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

// DeniesWriteExec reports whether a dump will record PR_SET_MDWE, which it does for services. Their unit does not tell:
// an older systemd or kernel gives them a seccomp filter instead, which every kernel can restore.
func DeniesWriteExec(tree *base.Tree) bool {
	if !tree.IsService || machine.OlderKernel(tree.Inv.Engine.Kernel, "6.3") {
		return false
	}
	denies, err := kernelstate.DeniesWriteExec(tree.Procs[0].Pid)
	return denies || err != nil && tree.Inv.DeniesWriteExec
}

// noteSeals records a file that is a memfd with MFD_NOEXEC_SEAL. Other memfds are executable, unless their mode was changed.
func noteSeals(tree *base.Tree, path string, mode uint32) {
	if strings.HasPrefix(path, "/memfd:") && mode&0o777 == 0o666 && !slices.Contains(tree.Inv.Needs, workerapi.ExecSealed) {
		tree.Inv.Needs = append(tree.Inv.Needs, workerapi.ExecSealed)
	}
}
