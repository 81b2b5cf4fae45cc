package doctor

import (
	"context"
	"slices"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/discover"
)

// FindToCopy returns the discovered directories to include in a checkpoint or restore point: those in the spec, then
// new ones. Other readers are no obstacle, because nothing leaves this host. It fails with errs.Refused if the tree
// needs files that cannot be included. here lists this host's workloads.
func FindToCopy(ctx context.Context, w workload.Status, here []workload.Status) ([]string, error) {
	if !searches(w.Spec) {
		return w.Spec.Found(), nil
	}
	l, err := lookAt(ctx, engine.Tree{Pid: w.Pid, Cgroup: w.Cgroup}, w.Spec, w.Epoch, workerapi.HostFacts{})
	if err != nil {
		return nil, err
	}
	found, err := l.findVolumes(ctx, w, here, func(u use) bool { return !u.writes })
	if err != nil {
		return nil, errs.Wrap(err, "look for the directories of workload %s", w.Name)
	}
	if found.Splits {
		d := found.Doubts[0]
		return nil, errs.New(errs.Refused, "drover is not sure of %s, and so copies no directory by itself: %s", d.Path, d.Why).
			WithNext("%s", nameVolumes(w.Spec, discover.Paths(found.Doubts)))
	}
	return slices.Concat(w.Spec.Found(), discover.Paths(found.Taken)), nil
}

// Vacant fails with errs.Conflict if a restore must not replace dir with a discovered volume.
func Vacant(ctx context.Context, dir string) error {
	var p place
	if err := p.lookAtFound(ctx, workerapi.Inventory{Spec: workload.Spec{}.WithFound([]string{dir})}); err != nil {
		return err
	}
	switch v := p.found[0]; {
	case len(v.users) > 0:
		return errs.New(errs.Conflict, "%s comes with the workload, and is used here by %s", dir, who(ownersOf(v.users))).
			WithNext("stop it, or choose another host")
	case v.remote:
		return errs.New(errs.Conflict, "%s comes with the workload, and is on a file system here that other hosts may use", dir).
			WithNext("choose another host")
	}
	return nil
}
