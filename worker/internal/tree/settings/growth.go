package settings

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"drover/internal/linux/proc"
	"drover/worker/internal/tree/cgroup"
)

// outgrows returns how many bytes more a tree takes once it is rebuilt, if it is then above its memory.max; else 0.
// Pages that processes have shared since a fork become each one's own, and what was swapped out is in memory again.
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

// raisedBy returns the limits with that many bytes more of memory, and a sentence that says so. Under the old limit the
// kernel would kill a process of the tree.
func (l Limits) raisedBy(bytes int64) (raised Limits, note string) {
	limit, err := strconv.ParseInt(l["memory.max"], 10, 64)
	if err != nil || bytes <= 0 {
		return l, ""
	}
	raised = maps.Clone(l)
	raised["memory.max"] = strconv.FormatInt(limit+bytes, 10)
	return raised, fmt.Sprintf("memory.max=%d was raised to %d: the rebuilt tree takes that much more", limit, limit+bytes)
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
