package service

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/host"
	"drover/worker/records"
	"drover/worker/resources"
)

// guardData reports volumes whose data is not in its place, or will not be after a boot. It also keeps the check that
// systemd makes before each start in step with the records. It moves outdated copies out of their paths. It runs
// until ctx is done, apart from Guard, because a disk may hang.
func (h *Host) guardData(ctx context.Context) {
	g := &guard{host: h}
	h.cfg.Drift.Watch(ctx, "data", func(ctx context.Context) (problems []reason.Reason) {
		if err := g.moveOutdated(ctx); err != nil {
			problems = append(problems, host.Unrepaired("what keeps outdated data from being used", err))
		}
		all := slices.DeleteFunc(h.here.Store.All(), func(r records.Record) bool { return !isSettled(r) })
		if len(all) == 0 {
			return problems
		}
		declared, _ := fstab.Read() // every move to this host reports that
		for _, r := range all {
			if err := g.repairDataCheck(ctx, r); err != nil {
				problems = append(problems, host.Unrepaired("what keeps service "+r.Spec.Name+" from starting without its data", err))
			}
			if problem, has := dataProblem(r, declared); has {
				problems = append(problems, problem)
			}
		}
		return problems
	})
}

// moveOutdated moves the volumes of outlived copies out of their paths, and those that a move has failed to rename.
func (g *guard) moveOutdated(ctx context.Context) (all error) {
	outdated := resources.OutdatedOn(g.host.here)
	isDue := func(r records.Record) bool { return r.Outlived && (r.State == workload.Fenced || r.HasEnded()) }
	for _, r := range g.host.here.Store.All() {
		if !isDue(r) {
			continue
		}
		g.tryLocking(ctx, r.Spec.Name, func(_ *Service, r records.Record) {
			if isDue(r) {
				all = errors.Join(all, outdated.Outlive(r))
			}
		})
	}
	return cmp.Or(all, outdated.Finish())
}

// isSettled reports whether r's workload is this host's, and nothing is bringing or removing its volumes.
func isSettled(r records.Record) bool {
	isHere := r.State == workload.Running || r.State == workload.Stopped || r.HasEnded()
	return isHere && r.Restoring == nil && r.Stopping != records.Relinquished && !r.Outlived
}

func dataProblem(r records.Record, declared fstab.Table) (reason.Reason, bool) {
	if err := resources.CheckData(r); err != nil {
		return reason.New(reason.VolumeMissing, "%s must not start: %v", r.Spec.Name, err).WithCommand("%s", errs.NextOf(err)), true
	}
	for _, dir := range r.Spec.Carried() {
		if err := declared.Check(dir); err != nil {
			return reason.New(reason.MountPending, "%s may lose its data at the next boot: %v", r.Spec.Name, err).
				WithCommand("stop it, move %s to another place, mount that file system, and move the directory back", dir), true
		}
	}
	return reason.Reason{}, false
}

// repairDataCheck brings the check before the starts of an armed unit up to date.
func (g *guard) repairDataCheck(ctx context.Context, r records.Record) (err error) {
	isDue := func(r records.Record) bool {
		return isSettled(r) && !r.Service.Disarmed && !r.Service.Returns && !r.Service.ChecksData(r.Spec.Name, resources.DataDirs(r))
	}
	if !isDue(r) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resources.EndTime)
	defer cancel()
	g.tryLocking(ctx, r.Spec.Name, func(_ *Service, r records.Record) {
		if isDue(r) {
			err = r.Service.SetDataCheck(ctx, r.Spec.Name, resources.DataDirs(r))
		}
	})
	return err
}
