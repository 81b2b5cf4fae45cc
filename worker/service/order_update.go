package service

import (
	"cmp"
	"context"
	"errors"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/settings"
)

// Update gives a workload another spec, and restarts it if the running tree cannot take the change.
// grace is as for Stop.
func (ex *Executor) Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error) {
	e, err := ex.Registry.Listed(spec.Name)
	if err != nil {
		return workload.Status{}, err
	}
	var was records.Record
	var next workload.Spec
	restarts := false
	err = e.WithLock(ctx, func() (err error) {
		was = e.Record()
		if err := mayOwn(was, epoch, "update"); err != nil {
			return err
		}
		next, restarts, err = was.Spec.Updated(spec)
		if restarts = restarts && was.Alive(); err != nil || restarts {
			return err
		}
		return ex.updateInPlaceLocked(ctx, was, next)
	})
	if err == nil && restarts {
		err = ex.restartAs(context.WithoutCancel(ctx), e, was, next, grace)
	}
	st := e.Status()
	st.Notes = ex.Here.SharedWith(st.Spec)
	return st, err
}

// restartAs replaces the tree of was by one of the spec next. If that fails, it has the old spec started again.
func (ex *Executor) restartAs(ctx context.Context, e *Entry, was records.Record, next workload.Spec, grace time.Duration) error {
	began := time.Now()
	if err := ex.endForRestart(ctx, e, &next, grace); err != nil {
		if errors.Is(err, errStillRuns) && next.Limits != was.Spec.Limits { // it has got the new ones already
			err = errors.Join(err, settings.Changed(next.Limits, was.Spec.Limits).Set(cgroup.Group(was.Place.Cgroup)))
		}
		return err
	}
	ex.Follower.AwaitSteady(ctx, e, &was, began)
	var failed *workload.End
	err := e.WithLock(ctx, func() error {
		r := e.Record()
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
		return ex.Here.Store.Put(r)
	})
	if err != nil || failed == nil {
		return err
	}
	if r := e.Record(); r.Alive() && !r.Spec.Equal(was.Spec) {
		if err := ex.endForRestart(ctx, e, &was.Spec, grace); err != nil {
			return err
		}
	}
	ex.Follower.AwaitNext(e)
	ex.Follower.AwaitStart(ctx, e, nil, time.Now())
	return errs.New(errs.Failed, "with that change it %s, so it was started as before", failed).WithNext("drover logs %s", e.Name)
}

// updateInPlaceLocked gives a workload another spec without a restart. The caller holds its lock.
func (ex *Executor) updateInPlaceLocked(ctx context.Context, r records.Record, next workload.Spec) error {
	if err := ex.applySpec(ctx, &r, next); err != nil {
		return err
	}
	r.Spec = next
	r.Apply(ex.Registry.Boot, restart.PolicyChanged{})
	return ex.Here.Store.Put(r)
}

// applySpec applies those parts of the spec next that need no restart: a command's limits, or an adopted tree's volumes
// and address.
func (ex *Executor) applySpec(ctx context.Context, r *records.Record, next workload.Spec) (err error) {
	if next.Traits().Sandboxed {
		if !r.Alive() || next.Limits == r.Spec.Limits {
			return nil
		}
		return settings.Changed(r.Spec.Limits, next.Limits).Set(cgroup.Group(r.Place.Cgroup))
	}
	if r.Place.Volumes, err = resources.OwnVolumes(next, r.Place); err != nil || next.Address == r.Spec.Address || !r.Alive() {
		return err
	}
	return ex.Follower.TakeAddress(ctx, next)
}
