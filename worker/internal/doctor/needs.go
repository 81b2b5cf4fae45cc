package doctor

import (
	"cmp"
	"context"
	"slices"

	"drover/engine/track"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
)

// mostWalked is how many bytes of resident memory needs scans. The kernel takes about 20 ms per GiB, during which the
// process cannot map anything.
const mostWalked = 4 << 30

// needs finds the kinds of memory that the tree uses and older kernels lack. It scans the smallest processes first,
// since one match is enough and the C library gives most processes the same kinds. A tree too large to scan is assumed
// to use all.
func (l *inspection) needs(ctx context.Context) error {
	l.reservations()
	l.tails()
	procs := slices.SortedFunc(slices.Values(l.procs), func(a, b process) int { return cmp.Compare(a.rss, b.rss) })
	for _, kind := range []struct {
		name  string
		since string // the kernel's version
		has   func(pid int) (bool, error)
	}{{workerapi.Droppable, "6.11", hasDroppable}, {workerapi.Guarded, "6.13", track.HasGuards}} {
		if older(l.inv.Engine.Kernel, kind.since) {
			continue
		}
		left := int64(mostWalked)
		for _, p := range procs {
			if err := ctx.Err(); err != nil {
				return err
			}
			left -= p.rss
			has, err := left < 0, error(nil)
			if !has {
				has, err = kind.has(p.pid)
			}
			if has {
				l.inv.Needs = append(l.inv.Needs, kind.name)
				break
			}
			if err != nil && !isGone(err) {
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
