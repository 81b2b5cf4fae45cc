package workloads

import (
	"context"
	"errors"
	"reflect"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/keeper"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/accounts"
)

// Start starts or adopts spec's tree and returns when it runs, or has ended at once. Repeating it with the same spec
// and epoch changes nothing. On an error nothing of it is left.
func (h *Host) Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	st, err := h.start(ctx, spec.Unresolved(), epoch)
	if err != nil {
		return st, err
	}
	return h.afterGrace(ctx, h.entry(spec.Name), st), nil
}

// afterGrace returns st, the status of a workload that was just started, or that of its end if the command ends at once.
func (h *Host) afterGrace(ctx context.Context, e *entry, st workload.Status) workload.Status {
	h.mu.Lock()
	exit := e.exit
	h.mu.Unlock()
	if !st.Spec.Traits().Restarts && endsAtOnce(ctx, st, exit) {
		notes := st.Notes
		st = h.status(e)
		st.Notes = notes
	}
	return st
}

const (
	// startGrace is how long a new tree is watched, so that a command that fails at once is not reported as running.
	startGrace = 100 * time.Millisecond
	// recordWithin bounds the wait for an exit to be recorded.
	recordWithin = 5 * time.Second
)

// endsAtOnce reports whether a new tree ends within startGrace. exit is closed once its end is recorded.
func endsAtOnce(ctx context.Context, st workload.Status, exit <-chan struct{}) bool {
	return st.State == workload.Running && (closedWithin(ctx, exit, startGrace) || resources.GonePid(st.Pid) && closedWithin(ctx, exit, recordWithin))
}

func (h *Host) start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	if err := spec.Validate(); err != nil {
		return workload.Status{}, err
	}
	if _, _, err := keeper.IDs(spec.User); err != nil && !accounts.Named(spec.User) {
		return workload.Status{}, err
	}
	e := h.entry(spec.Name)
	done, err := e.take(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	defer done()
	old := h.record(e)
	if same, err := startable(old, spec, epoch); same || err != nil {
		return h.status(e), err
	}
	if old.HasEnded() { // what it has left gives way to the new one
		if err := h.yield(ctx, &old, spec); err != nil {
			return workload.Status{}, err
		}
	}
	if err := h.here.RetireRoot(old); err != nil {
		return workload.Status{}, err
	}
	begin := func(ctx context.Context, r *records.Record, u *resources.Undo) error {
		err := drivers.For(spec).Lifecycle.Attach(ctx, h.here, r, u)
		if s := old.Service; s.Name != "" && s.Service == r.Service.Service { // somebody has started it in spite of drover
			r.Service.Disarmed, r.Service.Pinned = s.Disarmed, s.Pinned && old.Listed()
			r.Service.Returns = s.Disarmed || s.Pinned
		}
		return err
	}
	if err := h.replaceTree(ctx, e, old, records.Record{Spec: spec, Epoch: epoch, State: workload.Starting, Boot: h.boot}, begin); err != nil {
		return workload.Status{}, errs.New(errs.KindOf(err), "start workload %s: %w", spec.Name, err)
	}
	h.giveBack(e)
	h.log.Info("workload started", "workload", spec.Name, "epoch", epoch, "pid", h.record(e).Pid)
	st := h.status(e)
	st.Notes = append(h.here.SharedWith(spec), h.record(e).Notes...)
	return st, nil
}

// yield frees what an ended workload still holds before another of its name, with that spec, takes its place.
func (h *Host) yield(ctx context.Context, old *records.Record, spec workload.Spec) error {
	if old.AddressKept != h.boot || old.Spec.Address == spec.Address {
		return nil
	}
	old.AddressKept = ""
	return errors.Join(h.here.Disconnect(ctx, old.Spec), h.store.Put(*old))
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
		return false, errs.New(errs.Conflict, "workload %s is just moving to this host, with migration %s", spec.Name, r.Migration)
	case r.Alive():
		return false, errs.New(errs.Conflict, "workload %s is on this host already, %s", spec.Name, r.State).WithNext("choose another name, or stop it with `drover stop %s`", spec.Name)
	case known && epoch == r.Epoch:
		return false, errs.New(errs.Conflict, "workload %s has %s on this host and is still listed", spec.Name, r.State).WithNext("remove it with `drover rm %s`", spec.Name)
	}
	return false, nil
}

// replaceTree replaces old, which has no living tree, with r; begin creates the place and the tree. On failure it
// undoes everything and restores old. The caller holds e's turn.
func (h *Host) replaceTree(ctx context.Context, e *entry, old, r records.Record, begin func(context.Context, *records.Record, *resources.Undo) error) error {
	var u resources.Undo
	defer u.Run(ctx, h.log)
	u.Add(func(context.Context) error { return h.store.Put(old) })
	h.here.RemoveStubs(old.Spec, old.Place) // of a tree that went down with its host
	r.Place.Volumes = old.Place.Volumes     // their files are those that the last tree left
	if err := h.store.Put(r); err != nil {
		return err
	}
	if err := begin(ctx, &r, &u); err != nil {
		return err
	}
	r.Started, r.Began = time.Now().UTC(), time.Time{}
	if err := h.store.Put(r); err != nil {
		return err
	}
	if u.Keep(); r.Alive() { // else its service manager is yet to start it
		h.follow(e)
	}
	return nil
}
