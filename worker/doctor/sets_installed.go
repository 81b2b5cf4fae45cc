package doctor

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"

	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
)

// noteInstalled lists the files that another host must have of its own to start the tree's workload again.
func (set *search) noteInstalled(ctx context.Context) error {
	tree := set.tree
	if tree.Spec.Traits().OwnRoot {
		return nil
	}
	paths := map[string]bool{}
	for _, pid := range tree.Pids() {
		program, _ := os.Readlink(proc.Path(pid, "exe")) // a process that has ended has none
		paths[strings.TrimSuffix(program, " (deleted)")] = true
	}
	if tree.Inv.Unit != "" {
		file, err := supervisor.Systemd(tree.Inv.Unit).PackagedFile(ctx)
		if err != nil {
			return err
		}
		paths[file] = true
	}
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		if _, moves := check.VolumeOf(tree.Spec, path); path != "" && !moves && files.Exists(path) {
			tree.Inv.Installed = append(tree.Inv.Installed, path)
		}
	}
	return nil
}

// checkInstalled refuses a target that could restore a workload but not start it again, if the inventory asks for that.
// unknownUsers are the workload's users that this host lacks.
func checkInstalled(f *check.Findings, inv workerapi.Inventory, unknownUsers []string) {
	if !inv.MustRestart || inv.Spec.Traits().OwnRoot {
		return
	}
	lacks := slices.DeleteFunc(slices.Clone(inv.Installed), files.Exists)
	for _, user := range unknownUsers {
		lacks = append(lacks, "the user "+user)
	}
	if len(lacks) > 0 {
		f.Refuse(workerapi.CheckInstalled, "drover prepare "+f.Host, "%s could not start again here without %s", inv.Workload, check.Some(lacks))
	}
}
