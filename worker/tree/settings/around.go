package settings

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"drover/internal/linux/proc"
	"drover/worker/tree/cgroup"
)

// Around describes the limits that apply to a tree but stay on this host: those of parent and child groups, and of
// cgroup v1. root is the tree's first process.
func Around(g cgroup.Group, root int) (left []string) {
	if above, ok := parent(g); ok {
		left = Inherited(above)
	}
	_ = filepath.WalkDir(string(g), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && path != string(g) {
			left = append(left, describe(cgroup.Group(path))...)
		}
		return nil // a group that has just been removed has no limits
	})
	usual := append(proc.CgroupsV1(1), proc.CgroupsV1(os.Getpid())...)
	for _, group := range proc.CgroupsV1(root) {
		if !slices.Contains(usual, group) {
			left = append(left, "whatever cgroup v1 sets in "+group)
		}
	}
	return left
}

// Inherited names the limits of a group and of those above it. The root's are the whole host's, and are left out.
func Inherited(g cgroup.Group) []string {
	above, ok := parent(g)
	if !ok {
		return nil
	}
	return append(describe(g), Inherited(above)...)
}

// describe names all that is set in one group.
func describe(g cgroup.Group) []string {
	limits, all := readLimits(g)
	if len(limits) > 0 {
		all = append(all, limits.String())
	}
	for i := range all {
		all[i] += " in " + string(g)
	}
	return all
}
