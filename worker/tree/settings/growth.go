package settings

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"drover/internal/linux/proc"
	"drover/worker/tree/cgroup"
)

// outgrows returns by how many bytes a restore makes a tree grow, if the tree then exceeds its memory.max, and 0
// otherwise. A tree grows because each process gets its own copy of the pages shared since a fork, and swapped pages
// return to memory.
func outgrows(g cgroup.Group, l Limits, pids []int) int64 {
	limit, err := strconv.ParseInt(l["memory.max"], 10, 64)
	if err != nil {
		return 0
	}
	var private int64
	for _, pid := range pids {
		private += proc.Status(pid).Anonymous()
	}
	stat := content(string(g), "memory.stat")
	need := private
	for _, key := range []string{"shmem ", "pagetables ", "kernel_stack ", "slab_unreclaimable "} {
		need += figure(stat, key)
	}
	if need <= limit {
		return 0
	}
	return max(0, private-figure(stat, "anon "))
}

// raisedBy returns the limits with memory.max raised by bytes, and a note for the user. Under the old limit the kernel
// would kill a process of the tree.
func (l Limits) raisedBy(bytes int64) (raised Limits, note string) {
	limit, err := strconv.ParseInt(l["memory.max"], 10, 64)
	if err != nil || bytes <= 0 {
		return l, ""
	}
	raised = maps.Clone(l)
	raised["memory.max"] = strconv.FormatInt(limit+bytes, 10)
	return raised, fmt.Sprintf("memory.max=%d was raised to %d: the rebuilt copy takes that much more", limit, limit+bytes)
}

// figure returns the number that follows a key in a text with one key a line, 0 if there is none.
func figure(text, key string) (n int64) {
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, key); ok {
			n, _ = strconv.ParseInt(strings.TrimSpace(rest), 10, 64)
			break
		}
	}
	return n
}
