// Package memory measures how much memory trees have.
package memory

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/workload"
)

const (
	// worthAWalk is the least memory possibly shared through fork for which the sharing is measured.
	worthAWalk = 64 << 20
	// mostWalked is the resident memory, in bytes, of the largest tree that is walked for it. The kernel takes some 20
	// ms for each GiB of each process, in which that can map nothing.
	mostWalked = 32 << 30
)

// Of measures the memory of a tree's processes, ignoring those that have ended. Shared memory counts once if any
// process has it mapped, touched or not. If the tree is too large to walk, private pages shared since a fork count once
// per process.
func Of(pids []int) workload.Memory {
	var private, largest, resident int64
	shared := map[string]int64{} // by device and inode
	for _, pid := range pids {
		s := kilobytes(pid, "status", "VmRSS", "RssAnon", "VmSwap")
		own := s["RssAnon"] + s["VmSwap"]
		private, largest, resident = private+own, max(largest, own), resident+s["VmRSS"]
		addShared(pid, shared)
	}
	all := int64(0)
	for _, bytes := range shared {
		all += bytes
	}
	m := workload.Memory{Distinct: private + all, Apart: private + 2*all}
	if private-largest > max(worthAWalk, m.Apart/8) && resident <= mostWalked {
		m.Distinct = all + proportional(pids)
	}
	return m
}

// proportional adds up private memory, of which each page counts once in all the processes that share it.
func proportional(pids []int) (bytes int64) {
	for _, pid := range pids {
		p := kilobytes(pid, "smaps_rollup", "Pss_Anon", "SwapPss")
		bytes += p["Pss_Anon"] + p["SwapPss"]
	}
	return bytes
}

// kilobytes reads lines like "VmRSS:  12 kB" of a file of a process, as bytes.
func kilobytes(pid int, file string, keys ...string) map[string]int64 {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file)) // one that has ended has nothing
	found := map[string]int64{}
	for line := range strings.Lines(string(b)) {
		key, value, _ := strings.Cut(line, ":")
		for _, k := range keys {
			if k == key {
				n, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
				found[k] = n << 10
			}
		}
	}
	return found
}

// addShared adds the pieces of shared memory that a process has mapped, with their size.
func addShared(pid int, sizes map[string]int64) {
	f, err := os.Open(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); { // address perms offset device inode name
		if _, perms, _ := strings.Cut(lines.Text(), " "); len(perms) < 4 || perms[3] != 's' {
			continue
		}
		m := strings.Fields(lines.Text())
		if len(m) < 5 || m[4] == "0" {
			continue
		}
		id := m[3] + " " + m[4]
		if _, known := sizes[id]; known {
			continue
		}
		var fs unix.Statfs_t
		var st unix.Stat_t
		from, to, _ := strings.Cut(m[0], "-")
		path := fmt.Sprintf("/proc/%d/map_files/%s-%s", pid, strings.TrimLeft(from, "0"), strings.TrimLeft(to, "0"))
		if unix.Statfs(path, &fs) != nil || unix.Stat(path, &st) != nil {
			continue // it was unmapped meanwhile
		}
		sizes[id] = 0
		if fs.Type == unix.TMPFS_MAGIC { // else a file's, which is not the tree's own
			sizes[id] = st.Blocks * 512
		}
	}
}
