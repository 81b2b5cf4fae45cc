package volumes

import (
	"os"
	"slices"

	"drover/internal/linux/oldkernel"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/internal/tree/cgroup"
)

// MostOfNeighbour is how many descriptors another workload may have and still be searched for writers to a volume. The
// search yields only a warning, and each descriptor takes the kernel about 5 µs.
const MostOfNeighbour = 2000

// crowded returns the names and processes of the other workloads that have more than MostOfNeighbour descriptors.
func crowded(name string, here []workload.Status) (names []string, pids map[int]bool) {
	pids = map[int]bool{}
	for _, w := range here {
		if w.Name == name || w.Cgroup == "" {
			continue
		}
		members, _ := cgroup.Group(w.Cgroup).Pids() // one that has ended has none
		var descriptors int64
		for _, pid := range members {
			descriptors += descriptorsOf(pid)
		}
		if descriptors > MostOfNeighbour {
			names = append(names, w.Name)
			for _, pid := range members {
				pids[pid] = true
			}
		}
	}
	return names, pids
}

// descriptorsOf counts a process's descriptors. One that has ended has none.
func descriptorsOf(pid int) int64 {
	if info, err := os.Stat(proc.Path(pid, "fd")); err == nil && info.Size() > 0 && !oldkernel.Lacks(6, 2) {
		return info.Size()
	}
	names, _ := proc.DescriptorNames(pid)
	return int64(len(names))
}

// anyExists reports whether one of the paths leads somewhere. Otherwise nobody can be using them.
func anyExists(paths []string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		_, err := os.Lstat(path)
		return !os.IsNotExist(err)
	})
}
