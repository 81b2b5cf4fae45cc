package workloads

import (
	"cmp"
	"context"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/settings"
)

// Update implements workerapi.Services.
func (h *Host) Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error) {
	e, err := h.known(spec.Name)
	if err != nil {
		return workload.Status{}, err
	}
	var was records.Record
	var next workload.Spec
	restarts := false
	err = e.with(ctx, func() (err error) {
		was = h.record(e)
		if err := mayOwn(was, epoch, "update"); err != nil {
			return err
		}
		next, restarts, err = was.Spec.Updated(spec)
		if restarts = restarts && was.Alive(); err != nil || restarts {
			return err
		}
		return h.updateInPlace(ctx, was, next)
	})
	if err == nil && restarts {
		err = h.restartAs(context.WithoutCancel(ctx), e, was, next, grace)
	}
	st := h.status(e)
	st.Notes = h.here.SharedWith(st.Spec)
	return st, err
}

// updateGrace is how long the first tree of a new spec must last.
const updateGrace = time.Second

// restartAs replaces the tree of was by one of the spec next. If that fails, it has the old spec started again.
func (h *Host) restartAs(ctx context.Context, e *entry, was records.Record, next workload.Spec, grace time.Duration) error {
	began := time.Now()
	if err := h.endForRestart(ctx, e, &next, grace); err != nil {
		return err
	}
	if h.awaitStart(ctx, e, &was, began).State == workload.Running {
		wait.Sleep(ctx, updateGrace)
	}
	var failed *workload.End
	err := e.with(ctx, func() error {
		r := h.record(e)
		if failed = cmp.Or(r.End, r.Last); !failed.Failed() || failed.At.Before(began) {
			failed = nil
			return nil
		}
		if r.Spec.Equal(was.Spec) || r.Alive() { // it never started with the new spec, or its policy has started it again
			return nil
		}
		end := *r.End
		end.Restarting = true
		r.Again, r.NextSpec, r.End, r.Delay = true, &was.Spec, &end, 0
		return h.store.Put(r)
	})
	if err != nil || failed == nil {
		return err
	}
	if r := h.record(e); r.Alive() && !r.Spec.Equal(was.Spec) {
		if err := h.endForRestart(ctx, e, &was.Spec, grace); err != nil {
			return err
		}
	}
	h.awaitNext(e)
	h.awaitStart(ctx, e, nil, time.Now())
	return errs.New(errs.Failed, "with that change it %s, so it was started as before", failed).WithNext("drover logs %s", e.name)
}

// updateInPlace gives a workload another spec without a restart. The caller holds its turn.
func (h *Host) updateInPlace(ctx context.Context, r records.Record, next workload.Spec) error {
	if err := h.applySpec(ctx, &r, next); err != nil {
		return err
	}
	r.Spec = next
	r.Apply(h.boot, restart.PolicyChanged{})
	return h.store.Put(r)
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
