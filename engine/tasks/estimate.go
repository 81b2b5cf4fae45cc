package tasks

import (
	"drover/engine/image"
	"drover/internal/linux/proc"
)

// Estimate returns how many threads and forks of a running tree are likely to be plain, without the first thread of each
// process. It loads no BPF program, which a worker would keep for ever.
// ownFilter says that drover has given the tree a seccomp filter.
func Estimate(pids []int, ownFilter bool) (threads, forks int) {
	all, parents := map[int]proc.Process{}, map[int]bool{}
	for _, pid := range pids {
		if filters := proc.Status(pid).Int("Seccomp_filters"); filters > 1 || filters == 1 && !ownFilter {
			return 0, 0
		}
		if p, err := proc.ThreadStat(pid, pid); err == nil {
			all[pid], parents[p.Parent] = p, true
			threads += max(0, p.Threads-1)
		}
	}
	for pid, p := range all {
		if !parents[pid] && p.Stack != 0 && p.Stack == all[p.Parent].Stack {
			forks++
		}
	}
	if threads+forks < Least || image.XSaveHere().Size == 0 {
		return 0, 0
	}
	return threads, forks
}
