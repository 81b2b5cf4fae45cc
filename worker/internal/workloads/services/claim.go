package services

import (
	"context"

	"drover/internal/model/workload"
	"drover/worker/internal/state/records"
	"drover/worker/internal/supervisor"
	"drover/worker/internal/workloads/registry"
)

// runsOutsideUnit reports whether r's tree was adopted by its unit, and an earlier release has restored it on this host
// without disarming the unit.
func (sc *Controller) runsOutsideUnit(r records.Record) bool {
	stays := (r.State == workload.Running || r.State == workload.Stopped) && !r.Probation
	return stays && r.LacksUnit() && !r.Place.Foreign && !sc.Here.Drill && supervisor.Booted()
}

// ClaimUnitLocked disarms the unit of a tree that runs outside it, even if the unit does not exist: its package would
// start a second copy as soon as somebody installs it. The unit starts the next tree. The caller holds e's lock.
func (sc *Controller) ClaimUnitLocked(ctx context.Context, e *registry.Entry) error {
	r := e.Record()
	if !sc.runsOutsideUnit(r) {
		return nil
	}
	r.Service.Service = supervisor.Systemd(r.Spec.Find.Unit)
	if runs, err := r.Service.Runs(ctx); err != nil {
		return err
	} else if runs {
		return startedMeanwhile(r)
	}
	return sc.DisarmLocked(ctx, &r, false)
}
