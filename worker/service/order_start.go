package service

import (
	"context"
	"errors"
	"reflect"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/host/accounts"
	"drover/worker/records"
	"drover/worker/resources"
)

// startOrAdopt starts or adopts spec's tree and returns when it runs, or has ended at once. Repeating it with the same spec
// and epoch changes nothing. On an error nothing of it is left.
func (h *Host) startOrAdopt(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	st, err := h.start(ctx, spec.Unresolved(), epoch)
	if err != nil {
		return st, err
	}
	return h.service(spec.Name).afterGrace(ctx, st), nil
}

func (h *Host) start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	if err := spec.Validate(); err != nil {
		return workload.Status{}, err
	}
	if _, _, err := accounts.NumericIDs(spec.User); err != nil && !accounts.IsNamed(spec.User) {
		return workload.Status{}, err
	}
	svc := h.service(spec.Name)
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	defer unlock()
	old := svc.Record()
	if same, err := startable(old, spec, epoch); same || err != nil {
		return svc.Status(), err
	}
	if old.HasEnded() { // what it has left gives way to the new one
		if err := svc.yield(ctx, &old, spec); err != nil {
			return workload.Status{}, err
		}
	}
	if err := h.here.RetireRoot(old); err != nil {
		return workload.Status{}, err
	}
	begin := func(ctx context.Context, r *records.Record, u *resources.Undo) error {
		err := h.driver(spec).Lifecycle.Attach(ctx, h.here, r, u)
		if s := old.Service; s.Name != "" && s.Service == r.Service.Service { // somebody has started it in spite of drover
			r.Service.Disarmed = s.Disarmed
			r.Service.Pinned = s.Pinned && old.Listed()
			r.Service.Returns = s.Disarmed || s.Pinned
		}
		return err
	}
	if err := svc.replaceTreeLocked(ctx, old, records.Record{Spec: spec, Epoch: epoch, State: workload.Starting, Boot: h.boot}, begin); err != nil {
		return workload.Status{}, errs.New(errs.KindOf(err), "start service %s: %w", spec.Name, err)
	}
	svc.supervise()
	h.log.Info("workload started", "workload", spec.Name, "epoch", epoch, "pid", svc.Record().Pid)
	st := svc.Status()
	st.Notes = append(h.here.SharedWith(spec), svc.Record().Notes...)
	return st, nil
}

// yield frees the address that the ended workload old still holds, before another of its name, with that spec, replaces
// it.
func (svc *Service) yield(ctx context.Context, old *records.Record, spec workload.Spec) error {
	if old.AddressKept != svc.host.boot || old.Spec.Address == spec.Address {
		return nil
	}
	old.AddressKept = ""
	return errors.Join(svc.host.here.Disconnect(ctx, old.Spec), svc.host.here.Store.Put(*old))
}

// startable checks that spec may be started over record r. same is true if this very start has already happened.
func startable(r records.Record, spec workload.Spec, epoch migration.Epoch) (same bool, err error) {
	if err := r.NotOlder(epoch); err != nil {
		return false, err
	}
	known := r.Listed()
	switch {
	case known && epoch == r.Epoch && reflect.DeepEqual(r.Spec.Unresolved(), spec):
		return true, nil
	case r.State == records.Reserved:
		return false, errs.New(errs.Conflict, "service %s is just moving to this host, with migration %s", spec.Name, r.Migration)
	case r.Alive():
		return false, errs.New(errs.Conflict, "service %s is on this host already, %s", spec.Name, r.State).
			WithNext("choose another name, or end it: %s", r.State.HowToStop(spec.Name))
	case known && epoch == r.Epoch:
		return false, errs.New(errs.Conflict, "service %s has %s on this host and is still listed", spec.Name, r.State).
			WithNext("remove it with `drover rm %s`", spec.Name)
	}
	return false, nil
}
