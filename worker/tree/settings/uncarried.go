package settings

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/worker/tree/cgroup"
)

// Uncarried names the settings of a tree's threads and memory that a rebuilt tree lacks. It is too slow for a freeze.
func Uncarried(g cgroup.Group) (all []string) {
	pids, _ := g.Pids() // a tree without a cgroup has ended
	severalNodes := strings.ContainsAny(content("/sys/devices/system/node", "online"), ",-")
	for id := range threadsOf(pids) {
		all = append(all, memoryPolicies(id.tid, severalNodes && id.tid == id.pid)...)
		if a, err := unix.SchedGetAttr(id.tid, 0); err == nil && isClamped(a) {
			all = append(all, fmt.Sprintf("utilization clamp %d-%d", a.Util_min, a.Util_max))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// isClamped reports whether a thread has other clamps than the default ones. A kernel without clamps reports 0-0.
func isClamped(a *unix.SchedAttr) bool {
	const full = 1024
	realTime := a.Policy == unix.SCHED_FIFO || a.Policy == unix.SCHED_RR // their minimum clamp is a setting of the host
	return a.Util_max != 0 && (a.Util_max != full || a.Util_min != 0 && !realTime)
}

// memoryPolicies names a thread's NUMA policies other than the default. Unless ofAll is set, it reads only the first
// mapping, which shows the thread's policy: the kernel walks through the pages of each mapping that is read.
func memoryPolicies(tid int, ofAll bool) (names []string) {
	f, err := os.Open(procDir(tid) + "/numa_maps")
	if err != nil {
		return nil // it has ended, or the kernel has no NUMA
	}
	defer f.Close()
	const lessThanALine = 16
	lines := bufio.NewReaderSize(f, lessThanALine)
	for {
		line, err := lines.ReadString('\n')
		if words := strings.Fields(line); len(words) > 1 && words[1] != "default" {
			names = append(names, "NUMA policy "+words[1])
		}
		if err != nil || !ofAll {
			return names
		}
	}
}
