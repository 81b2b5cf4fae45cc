package conns

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"drover/internal/linux/proc"
)

// Tree says where a tree runs.
type Tree struct {
	Root   int
	Cgroup string
	// HasNetwork says that the tree is restored into a network namespace that exists before CRIU starts: its host's, or one
	// that drover provides.
	HasNetwork bool
	// HidesForks says that its plain forks are hidden from CRIU too, which needs all their connections and epoll files carried.
	HidesForks bool
}

// Fits reports whether a tree's connections can be carried, and may be enough to pay for that. It does not need BPF.
func (t Tree) Fits() bool {
	pids := proc.Below(t.Root)
	return t.HasNetwork && (t.HidesForks && len(pids) > leastInProcess || hasMany(pids)) && hasSpareTasks(t.Cgroup)
}

// hasMany reports whether the processes may have Least connections.
func hasMany(pids []int) bool {
	const many = 16 * Least // descriptors that are not worth counting
	total := 0
	for _, pid := range pids {
		n := proc.AboutDescriptors(pid)
		if n >= leastInProcess && n < many {
			n = 0
			for d := range proc.Descriptors(pid) {
				if strings.HasPrefix(d.Object(), "socket:") {
					n++
				}
			}
		}
		if n >= leastInProcess {
			total += n
		}
		if total >= Least {
			return true
		}
	}
	return false
}

// stashTasks is more than the threads of a Stash's process. A service manager limits the target's cgroup before the restore.
const stashTasks = 32

func hasSpareTasks(cgroup string) bool {
	number := func(name string) (int, error) {
		text, _ := os.ReadFile(filepath.Join(cgroup, name)) // without the controller there is no limit
		return strconv.Atoi(strings.TrimSpace(string(text)))
	}
	limit, err := number("pids.max")
	used, _ := number("pids.current")
	return err != nil || limit-used >= stashTasks
}
