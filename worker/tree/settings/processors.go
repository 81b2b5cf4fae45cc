package settings

import (
	"cmp"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/worker/tree/cgroup"
)

// List is a set of CPUs or of memory nodes as the kernel writes it: "0-3,8".
type List string

// maxProcessors is the most that Linux can be built for.
const maxProcessors = 8192

// Covers reports whether other is a non-empty subset of l.
func (l List) Covers(other List) bool {
	have, want := l.mask(), other.mask()
	for i := range want {
		if want[i]&^have[i] != 0 {
			return false
		}
	}
	return want.Count() > 0
}

// mask returns the list as the bit mask that system calls take. It skips malformed entries.
func (l List) mask() unix.CPUSetDynamic {
	set := unix.NewCPUSet(maxProcessors)
	for part := range strings.SplitSeq(string(l), ",") {
		from, to, _ := strings.Cut(part, "-")
		first, errFirst := strconv.Atoi(from)
		last, errLast := strconv.Atoi(cmp.Or(to, from))
		for n := first; errFirst == nil && errLast == nil && n <= min(last, maxProcessors-1); n++ {
			set.Set(n)
		}
	}
	return set
}

func listOf(set unix.CPUSetDynamic) List {
	var parts []string
	for n, left := 0, set.Count(); left > 0; n++ {
		if !set.IsSet(n) {
			continue
		}
		first, part := n, strconv.Itoa(n)
		for set.IsSet(n + 1) {
			n++
		}
		if n > first {
			part += "-" + strconv.Itoa(n)
		}
		parts, left = append(parts, part), left-(n-first+1)
	}
	return List(strings.Join(parts, ","))
}

// Offered returns the CPUs that a thread in a cgroup can be bound to.
func Offered(g cgroup.Group) List {
	for ok := true; ok; g, ok = parent(g) {
		if l := content(string(g), "cpuset.cpus.effective"); l != "" {
			return List(l)
		}
	}
	return List(content("/sys/devices/system/cpu", "online"))
}

// Nodes returns the memory nodes that a cgroup has, "" without the cpuset controller.
func Nodes(g cgroup.Group) List { return List(content(string(g), "cpuset.mems.effective")) }

// usualProcessors returns the default CPU affinity in a cgroup: that of init, limited to the cgroup's CPUs. This
// excludes isolated CPUs.
func usualProcessors(g cgroup.Group) List {
	offered := Offered(g)
	first, _ := affinity(1)
	both := first.mask()
	for i, word := range offered.mask() {
		both[i] &= word
	}
	return cmp.Or(listOf(both), offered, first)
}

func affinity(tid int) (List, error) {
	set := unix.NewCPUSet(maxProcessors)
	err := unix.SchedGetaffinityDynamic(tid, set)
	return listOf(set), err
}
