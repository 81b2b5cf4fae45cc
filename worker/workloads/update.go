package workloads

import (
	"context"

	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/records"
	"drover/worker/internal/tree/resources"
	"drover/worker/internal/tree/settings"
)

// Update implements workerapi.Services.
func (h *Host) Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	e, err := h.known(spec.Name)
	if err != nil {
		return workload.Status{}, err
	}
	defer h.awaitNext(e) // it may have got a restart policy
	err = e.with(ctx, func() error {
		r := h.record(e)
		if err := mayOwn(r, epoch, "update"); err != nil {
			return err
		}
		next, restart, err := r.Spec.Updated(spec)
		switch {
		case err != nil:
			return err
		case restart && r.Alive():
			return errs.New(errs.Conflict, "workload %s runs, and that change takes a restart", e.name).WithNext("repeat the command")
		}
		if err := h.applySpec(ctx, &r, next); err != nil {
			return err
		}
		if r.Spec = next; r.HasEnded() && r.Service.Name == "" {
			end := *r.End
			if !end.Restarting && r.Stopping == "" { // a new policy does not revive what has ended long ago
				r.Stopping = records.ByOrder
			}
			r.Asks = r.Asks && next.Restart != ""
			end.Restarting, r.End = r.Asks || r.Armed(h.boot), &end
		}
		return h.store.Put(r)
	})
	return h.status(e), err
}

// applySpec gives a workload what it gets of another spec without a restart.
func (h *Host) applySpec(ctx context.Context, r *records.Record, next workload.Spec) (err error) {
	if next.Traits().Sandboxed {
		if !r.Alive() || next.Limits == r.Spec.Limits {
			return nil
		}
		return settings.Changed(r.Spec.Limits, next.Limits).Set(cgroup.Group(r.Place.Cgroup))
	}
	if r.Place.Volumes, err = resources.OwnVolumes(next, r.Place); err != nil || next.Address == r.Spec.Address || !r.Alive() {
		return err
	}
	return h.takeAddress(ctx, next)
}

// mayOwn refuses a change of a workload that this host does not have to itself at that epoch.
func mayOwn(r records.Record, epoch migration.Epoch, what string) error {
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	if !r.Listed() || r.State == workload.Fenced {
		return errs.New(errs.Conflict, "cannot %s workload %s: it is %s on this host", what, r.Spec.Name, r.State).WithNext("drover show %s", r.Spec.Name)
	}
	return r.MayChange(what)
}
