package doctor

import (
	"context"

	"drover/engine"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/services"
	"drover/worker/internal/doctor/volumes"
)

// Configuration outlines what a tree would read of this host's /etc, for a checkpoint or a restore point. unit is its
// service, or "". The result is nil if it takes no configuration from its host.
func Configuration(ctx context.Context, spec workload.Spec, t engine.Tree, unit string) (*workerapi.Configuration, error) {
	if spec.Traits().OwnRoot {
		return nil, nil //nolint:nilnil // see above
	}
	in, err := inspectTree(ctx, t, spec, 0, workerapi.HostFacts{})
	if err != nil {
		return nil, err
	}
	in.tree.Inv.Unit = unit
	err = services.InspectConfiguration(ctx, in.tree)
	return in.tree.Inv.Configuration, err
}

// FindToCopy returns the discovered directories to include in a checkpoint or restore point: those in the spec, then
// new ones. Other readers are no obstacle, because nothing leaves this host. It fails with errs.Refused if the tree
// needs files that cannot be included. here lists this host's workloads.
//
// It remembers the directories across restarts, and needs only StateDir.
func (d Doctor) FindToCopy(ctx context.Context, w workload.Status, here []workload.Status) ([]string, error) {
	if !volumes.Discovers(w.Spec) {
		return w.Spec.Found(), nil
	}
	in, err := inspectTree(ctx, engine.Tree{Pid: w.Pid, Cgroup: w.Cgroup}, w.Spec, w.Epoch, workerapi.HostFacts{})
	if err != nil {
		return nil, err
	}
	return volumes.FindToCopy(ctx, in.tree, w, here, volumes.HistoryOf(d.StateDir, w.Name))
}

// Reconfigured says what a reload or a restart would change for a tree that was restored here. was is what
// Configuration returned on the host where the tree was saved.
func Reconfigured(ctx context.Context, spec workload.Spec, unit string, was *workerapi.Configuration) (notes []string, err error) {
	return services.Reconfigured(ctx, spec, unit, was)
}

// Vacant fails with errs.Conflict if a restore must not replace dir with a discovered volume.
func Vacant(ctx context.Context, dir string) error { return volumes.Vacant(ctx, dir) }
