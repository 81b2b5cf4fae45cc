package doctor

import (
	"context"

	"drover/engine"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// FindToCopy returns the discovered directories to include in a checkpoint or restore point: those in the spec, then
// new ones. Other readers are no obstacle, because nothing leaves this host. It fails with errs.Refused if the tree
// needs files that cannot be included. here lists this host's workloads.
// changed is where the watch has seen the tree change files.
func FindToCopy(ctx context.Context, w workload.Status, here []workload.Status, changed []string) ([]string, error) {
	if !discoversVolumes(w.Spec) {
		return w.Spec.Found(), nil
	}
	in, err := inspectTree(ctx, engine.Tree{Pid: w.Pid, Cgroup: w.Cgroup}, w.Spec, w.Epoch, workerapi.HostFacts{})
	if err != nil {
		return nil, err
	}
	return findVolumesToCopy(ctx, in.tree, w, here, changed)
}

// Vacant fails with errs.Conflict if a restore must not replace dir with a discovered volume.
func Vacant(ctx context.Context, dir string) error { return checkVacant(ctx, dir) }
