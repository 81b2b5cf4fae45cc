package workloads

import (
	"drover/engine"
	"drover/internal/filelock"
	"drover/worker/cgroup"
)

// hasWriteLeases reports whether a process of a tree has a write lease on a file.
func hasWriteLeases(t engine.Tree) bool {
	pids, _ := cgroup.Group(t.Cgroup).Pids() // a tree without a cgroup has ended
	return len(filelock.Leases(pids)) > 0
}
