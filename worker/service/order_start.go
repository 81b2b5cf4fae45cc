package service

import (
	"context"
	"errors"
	"reflect"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/driver/kinds"
	"drover/worker/host/accounts"
	"drover/worker/records"
	"drover/worker/resources"
)

// Start starts or adopts spec's tree and returns when it runs, or has ended at once. Repeating it with the same spec
// and epoch changes nothing. On an error nothing of it is left.
func (ex *Executor) Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	st, err := ex.start(ctx, spec.Unresolved(), epoch)
	if err != nil {
		return st, err
	}
	return ex.Follower.AfterGrace(ctx, ex.Registry.Entry(spec.Name), st), nil
}

func (ex *Executor) start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	if err := spec.Validate(); err != nil {
		return workload.Status{}, err
	}
	if _, _, err := accounts.NumericIDs(spec.User); err != nil && !accounts.IsNamed(spec.User) {
		return workload.Status{}, err
	}
	e := ex.Registry.Entry(spec.Name)
	unlock, err := e.Lock(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	defer unlock()
	old := e.Record()
	if same, err := startable(old, spec, epoch); same || err != nil {
		return e.Status(), err
	}
	if old.HasEnded() { // what it has left gives way to the new one
		if err := ex.yield(ctx, &old, spec); err != nil {
			return workload.Status{}, err
		}
	}
	if err := ex.Here.RetireRoot(old); err != nil {
		return workload.Status{}, err
	}
	begin := func(ctx context.Context, r *records.Record, u *resources.Undo) error {
		err := kinds.Driver(spec).Lifecycle.Attach(ctx, ex.Here, r, u)
		if s := old.Service; s.Name != "" && s.Service == r.Service.Service { // somebody has started it in spite of drover
			r.Service.Disarmed, r.Service.Pinned = s.Disarmed, s.Pinned && old.Listed()
			r.Service.Returns = s.Disarmed || s.Pinned
		}
		return err
	}
	if err := ex.Follower.ReplaceTreeLocked(ctx, e, old, records.Record{Spec: spec, Epoch: epoch, State: workload.Starting, Boot: ex.Registry.Boot}, begin); err != nil {
		return workload.Status{}, errs.New(errs.KindOf(err), "start service %s: %w", spec.Name, err)
	}
	ex.Follower.Supervise(e)
	ex.Log.Info("workload started", "workload", spec.Name, "epoch", epoch, "pid", e.Record().Pid)
	st := e.Status()
	st.Notes = append(ex.Here.SharedWith(spec), e.Record().Notes...)
	return st, nil
}

// yield frees the address that the ended workload old still holds, before another of its name, with that spec, replaces
// it.
func (ex *Executor) yield(ctx context.Context, old *records.Record, spec workload.Spec) error {
	if old.AddressKept != ex.Registry.Boot || old.Spec.Address == spec.Address {
		return nil
	}
	old.AddressKept = ""
	return errors.Join(ex.Here.Disconnect(ctx, old.Spec), ex.Here.Store.Put(*old))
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
