package proc

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// All lists the processes of this host.
func All() ([]int, error) { return numbered("/proc") }

// Threads lists the threads of a process, the leader first.
func Threads(pid int) ([]int, error) { return numbered(Path(pid, "task")) }

// Tree lists the processes in a tree's cgroup or, if cgroup is "", its root and descendants.
func Tree(root int, cgroup string) []int {
	if cgroup != "" {
		return InCgroup(cgroup)
	}
	return Below(root)
}

// InCgroup lists the processes in a cgroup and the cgroups below it.
func InCgroup(cgroup string) (pids []int) {
	_ = filepath.WalkDir(cgroup, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			pids = appendListed(pids, filepath.Join(path, "cgroup.procs"))
		}
		return nil // a group that has just been removed has no processes
	})
	return pids
}

// Below lists a process and its descendants.
func Below(root int) []int {
	if _, err := os.Stat(Path(root, "")); err != nil {
		return nil
	}
	pids := []int{root}
	for i := 0; i < len(pids); i++ {
		pids = append(pids, Children(pids[i])...)
	}
	return pids
}

// ByInnerPid returns the pids of a process and its descendants, by those in their innermost namespaces.
func ByInnerPid(root int) map[int]int {
	pids := map[int]int{}
	for _, pid := range Below(root) {
		pids[InnerPid(pid)] = pid
	}
	return pids
}

// Children lists the children of all threads of a process.
func Children(pid int) (pids []int) {
	tids, _ := Threads(pid)
	for _, tid := range tids {
		pids = appendListed(pids, threadPath(pid, tid, "children"))
	}
	return pids
}

// MayShareMemory reports whether a process may share pages since a fork, with its parent or with a child of its first thread.
func MayShareMemory(pid int) bool {
	own, err := ThreadStat(pid, pid)
	return err == nil && own.Stack != 0 && slices.ContainsFunc(appendListed([]int{own.Parent}, threadPath(pid, pid, "children")), func(other int) bool {
		p, _ := ThreadStat(other, other) // one that has ended shares nothing
		return p.Stack == own.Stack
	})
}

func threadPath(pid, tid int, file string) string {
	return Path(pid, "task/"+strconv.Itoa(tid)+"/"+file)
}

// appendListed appends the pids that a file lists.
func appendListed(pids []int, file string) []int {
	text, _ := read(file, whole)
	for word := range strings.FieldsSeq(text) {
		if pid, err := strconv.Atoi(word); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// numbered lists the entries of a directory whose names are numbers, in the kernel's order.
func numbered(path string) ([]int, error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	all := make([]int, 0, len(names))
	for _, name := range names {
		if n, err := strconv.Atoi(name); err == nil {
			all = append(all, n)
		}
	}
	return all, err
}
