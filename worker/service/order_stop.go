package service

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// Stop asks a workload's program to end: with signal, or if that is 0 in the way of its unit or container, or else with
// SIGTERM. With a grace, it kills what is left after that time. Without one it kills nothing: it fails, and the program
// goes on, if that does not end in time or is paused. A fenced copy is killed at once.
//
// The workload stays listed as exited, and nothing on this host starts it again. Stop fails if it cannot promise that,
// although the tree has ended.
func (ex *Executor) Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error) {
	if signal < 0 || signal > 64 {
		return workload.Status{}, errs.New(errs.Invalid, "there is no signal %d", signal)
	}
	e, err := ex.Registry.Listed(name)
	if err != nil {
		return workload.Status{}, err
	}
	if err = ex.end(ctx, e, unix.Signal(signal), grace, forGood); err == nil && e.Unsaved() {
		err = e.WithLock(ctx, func() error { return e.CheckStaysDownLocked() })
	}
	return e.Status(), err
}

// forGood is the argument prepare of end for a final stop: it cancels a restart that was ordered.
func forGood(r *records.Record) error {
	if r.Alive() {
		r.Again, r.NextSpec = false, nil
	}
	return nil
}

// sameTree returns an argument prepare of end that refuses once the tree of the record was has ended.
func sameTree(was records.Record) func(*records.Record) error {
	return func(r *records.Record) error {
		if !r.Alive() || r.Pid != was.Pid || r.Birth != was.Birth {
			return errs.New(errs.Conflict, "that run of service %s has ended", r.Spec.Name)
		}
		return nil
	}
}

// stopEnded cancels the restart of a workload whose tree has ended. A crash then counts as dealt with.
func (ex *Executor) stopEnded(ctx context.Context, r records.Record) error {
	r.Apply(ex.Registry.Boot, restart.StopOrdered{Now: time.Now().UTC()})
	return ex.Services.RetireLocked(ctx, &r, records.ByOrder)
}

// Remove removes an exited workload and its output; force stops it first. Volumes stay. Its service is rearmed here,
// and on no host that it has left. An unknown name is errs.NotFound.
func (ex *Executor) Remove(ctx context.Context, name string, force bool) error {
	e, err := ex.Registry.Listed(name)
	if err != nil {
		ex.dropFailedLog(name) // a restore that has failed leaves nothing else
		return err
	}
	if force && (e.Record().Alive() || !e.Unsaved()) { // on a full disk, removing its output frees space for its record
		if err := ex.end(ctx, e, unix.SIGKILL, time.Millisecond, forGood); err != nil {
			return err
		}
	}
	unlock, err := e.Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := e.Record()
	if err := r.MayChange("remove"); err != nil {
		return err
	}
	if r.Alive() {
		return errs.New(errs.Conflict, "service %s is %s", name, r.State).
			WithNext("%s; or remove it with --force", r.State.HowToStop(name))
	}
	r.Service.MarkReturn()
	if err := ex.Here.DropRootsAside(name); err != nil {
		return err
	}
	if err := ex.Follower.Forget(ctx, e, r, resources.DropOutput); err != nil {
		return err
	}
	ex.dropFailedLog(name)
	if err := ex.Services.RearmLocked(ctx, e); err != nil {
		ex.Follower.Supervise(e)
	}
	return nil
}

// dropFailedLog removes the log that CRIU wrote in the workload's last failed restore.
func (ex *Executor) dropFailedLog(name string) {
	if filepath.Base(name) == name {
		_ = os.Remove(ex.Here.FailedLog(name))               // most have none
		_ = os.Remove(filepath.Dir(ex.Here.FailedLog(name))) // unless others have one
	}
}

// Continue resumes a stopped tree. epoch is the one at which the cluster's record names this host as the owner. A tree
// that a migration left fenced continues only at a newer epoch.
func (ex *Executor) Continue(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	e, err := ex.Registry.Listed(name)
	if err != nil {
		return workload.Status{}, err
	}
	unlock, err := e.Lock(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	defer unlock()
	r := e.Record()
	if err := mayContinue(r, epoch); err != nil {
		return e.Status(), err
	}
	if err := resources.OutdatedOn(ex.Here).Reinstate(&r); err != nil {
		return e.Status(), err
	}
	group := cgroup.Group(r.Place.Cgroup)
	if r.State == workload.Fenced && !r.Spec.HasOwnNetwork() { // it has given its address up
		if err := ex.Here.Address(r.Spec).Attach(ctx, true); err != nil {
			return e.Status(), err
		}
	}
	if err := ex.resume(ctx, r); err != nil {
		return e.Status(), errs.New(errs.KindOf(err), "continue service %s: %w", name, err)
	}
	if err := ex.Here.Address(r.Spec).Publish(ctx); err != nil {
		return e.Status(), err
	}
	if err := group.Thaw(ctx); err != nil {
		return e.Status(), err
	}
	r.State, r.Epoch, r.KeepStopped, r.Migration, r.Role, r.Place.Lock = workload.Running, epoch, nil, "", "", ""
	r.Kept, r.Expected = nil, records.Expected{}
	r.StopPending = false // the operator has found that it still serves after it was told to stop
	r.Service.MarkReturn()
	if err := ex.Here.Store.Put(r); err != nil {
		return e.Status(), err
	}
	ex.Follower.Supervise(e)
	return e.Status(), nil
}

// resume undoes what has stopped r's tree.
func (ex *Executor) resume(ctx context.Context, r records.Record) error {
	if r.Kept != nil {
		if err := ex.Dumper.ResumeKept(ctx, r); err != nil {
			return err
		}
	}
	return ex.Here.Keeper(r.Spec.Name).Continue(ctx, r.Tree(), r.KeepStopped)
}

func mayContinue(r records.Record, epoch migration.Epoch) error {
	name := r.Spec.Name
	if err := r.MayChange("continue"); err != nil {
		return err
	}
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	switch {
	case !r.Alive():
		return errs.New(errs.Conflict, "service %s has %s: there is nothing to continue", name, r.State).WithNext("see `drover show %s`", name)
	case r.State == workload.Fenced && epoch == r.Epoch:
		return errs.New(errs.Refused, "service %s has moved to another host: continuing it here would make two of it", name).
			WithNext("drover help continue says how it can be given back to this host")
	}
	return nil
}
