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

// update gives a workload another spec, and restarts it if the running tree cannot take the change.
// grace is as for Stop.
func (h *Host) update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error) {
	svc, err := h.listed(spec.Name)
	if err != nil {
		return workload.Status{}, err
	}
	var was records.Record
	var next workload.Spec
	restarts := false
	err = svc.withLock(ctx, func() (err error) {
		was = svc.Record()
		if err := mayOwn(was, epoch, "update"); err != nil {
			return err
		}
		next, restarts, err = was.Spec.Updated(spec)
		restarts = restarts && was.Alive()
		if err != nil || restarts {
			return err
		}
		return svc.updateInPlaceLocked(ctx, was, next)
	})
	if err == nil && restarts {
		err = svc.restartAs(context.WithoutCancel(ctx), was, next, grace)
	}
	st := svc.Status()
	st.Notes = h.here.SharedWith(st.Spec)
	return st, err
}

// restartAs replaces the tree of was by one of the spec next. If that fails, it has the old spec started again.
func (svc *Service) restartAs(ctx context.Context, was records.Record, next workload.Spec, grace time.Duration) error {
	began := time.Now()
	if err := svc.endForRestart(ctx, &next, grace); err != nil {
		if errors.Is(err, errStillRuns) && next.Limits != was.Spec.Limits { // it has got the new ones already
			err = errors.Join(err, settings.Changed(next.Limits, was.Spec.Limits).Set(cgroup.Group(was.Place.Cgroup)))
		}
		return err
	}
	svc.awaitSteady(ctx, &was, began)
	var failed *workload.End
	err := svc.withLock(ctx, func() error {
		r := svc.Record()
		failed = cmp.Or(r.End, r.Last)
		if !failed.Failed() || failed.At.Before(began) {
			failed = nil
			return nil
		}
		if r.Spec.Equal(was.Spec) || r.Alive() { // it never started with the new spec, or its policy has started it again
			return nil
		}
		end := *r.End
		end.Restarting = true
		r.Again = true
		r.NextSpec = &was.Spec
		r.End = &end
		r.Delay = 0
		return svc.host.here.Store.Put(r)
	})
	if err != nil || failed == nil {
		return err
	}
	if r := svc.Record(); r.Alive() && !r.Spec.Equal(was.Spec) {
		if err := svc.endForRestart(ctx, &was.Spec, grace); err != nil {
			return err
		}
	}
	svc.awaitNext()
	svc.awaitStart(ctx, nil, time.Now())
	return errs.New(errs.Failed, "with that change it %s, so it was started as before", failed).WithNext("drover logs %s", svc.Name)
}

// updateInPlaceLocked gives a workload another spec without a restart. The caller holds its lock.
func (svc *Service) updateInPlaceLocked(ctx context.Context, r records.Record, next workload.Spec) error {
	if err := svc.applySpec(ctx, &r, next); err != nil {
		return err
	}
	r.Spec = next
	r.Apply(svc.host.boot, restart.PolicyChanged{})
	return svc.host.here.Store.Put(r)
}

// applySpec applies those parts of the spec next that need no restart: a command's limits, or an adopted tree's volumes
// and address.
func (svc *Service) applySpec(ctx context.Context, r *records.Record, next workload.Spec) (err error) {
	if next.Traits().Sandboxed {
		if !r.Alive() || next.Limits == r.Spec.Limits {
			return nil
		}
		return settings.Changed(r.Spec.Limits, next.Limits).Set(cgroup.Group(r.Place.Cgroup))
	}
	if r.Place.Volumes, err = resources.OwnVolumes(next, r.Place); err != nil || next.Address == r.Spec.Address || !r.Alive() {
		return err
	}
	return svc.host.takeAddress(ctx, next)
}
