// Package proc lists the processes of a tree. It only reads /proc and cgroup directories, and ignores processes that
// exit meanwhile.
package proc

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"drover/engine"
)

// ScanSlice limits the pages per PAGEMAP_SCAN while CRIU dumps a process. A scan holds the mmap lock, which blocks
// CRIU's parasite in mmap(2) and mprotect(2).
const ScanSlice = 8192

// OfTree returns the host pids in a tree's cgroup or, if it has none, its root and descendants. It returns none if the
// tree is gone.
func OfTree(t engine.Tree) []int {
	if t.Cgroup != "" {
		return InCgroup(t.Cgroup)
	}
	return Below(t.Pid)
}

// InCgroup lists the processes in a cgroup and the cgroups below it.
func InCgroup(cgroup string) (pids []int) {
	_ = filepath.WalkDir(cgroup, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			pids = append(pids, numbers(filepath.Join(path, "cgroup.procs"))...)
		}
		return nil // a group that has just been removed has no processes
	})
	return pids
}

// Below lists a process and its descendants.
func Below(root int) []int {
	if _, err := os.Stat(fmt.Sprintf("/proc/%d", root)); err != nil {
		return nil
	}
	pids := []int{root}
	for i := 0; i < len(pids); i++ {
		tasks, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pids[i]))
		for _, t := range tasks {
			pids = append(pids, numbers(fmt.Sprintf("/proc/%d/task/%s/children", pids[i], t.Name()))...)
		}
	}
	return pids
}

func numbers(file string) (all []int) {
	b, _ := os.ReadFile(file)
	for f := range strings.FieldsSeq(string(b)) {
		if n, err := strconv.Atoi(f); err == nil {
			all = append(all, n)
		}
	}
	return all
}

// InnerPid returns a process's pid in its own namespace (the last NSpid in its status). CRIU's images use that pid.
func InnerPid(pid int) int {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(line, "NSpid:"); ok {
			all := strings.Fields(rest)
			if n, err := strconv.Atoi(all[len(all)-1]); err == nil {
				return n
			}
		}
	}
	return pid
}
