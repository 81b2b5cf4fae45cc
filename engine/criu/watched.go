package criu

import (
	"drover/engine"
	"drover/engine/taskstate"
	"drover/internal/linux/proc"
)

// watchedPaths returns where CRIU finds the files that a tree watches on overlayfs. CRIU searches all that is below
// one path before it tries the next (irmap_lookup in criu/irmap.c), so inner ones come first.
func watchedPaths(t engine.Tree) (paths []string) {
	for _, w := range taskstate.OnOverlays(t.Pid, proc.Tree(t.Pid, t.Cgroup)) {
		if w.Path != "" {
			paths = append(paths, w.Path)
		}
	}
	return paths
}
