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
func (h *Host) Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error) {
	if signal < 0 || signal > 64 {
		return workload.Status{}, errs.New(errs.Invalid, "there is no signal %d", signal)
	}
	svc, err := h.listed(name)
	if err != nil {
		return workload.Status{}, err
	}
	if err = svc.endTree(ctx, unix.Signal(signal), grace, forGood); err == nil && svc.isUnsaved() {
		err = svc.withLock(ctx, func() error { return svc.checkStaysDownLocked() })
	}
	return svc.Status(), err
}

// forGood is the argument prepare of end for a final stop: it cancels a restart that was ordered.
func forGood(r *records.Record) error {
	if r.Alive() {
		r.Again = false
		r.NextSpec = nil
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
func (svc *Service) stopEnded(ctx context.Context, r records.Record) error {
	r.Apply(svc.host.boot, restart.StopOrdered{Now: time.Now().UTC()})
	return svc.retireLocked(ctx, &r, records.ByOrder)
}

// remove removes an exited workload and its output; force stops it first. Volumes stay. Its service is rearmed here,
// and on no host that it has left. An unknown name is errs.NotFound.
func (h *Host) remove(ctx context.Context, name string, force bool) error {
	svc, err := h.listed(name)
	if err != nil {
		h.dropFailedLog(name) // a restore that has failed leaves nothing else
		return err
	}
	if force && (svc.Record().Alive() || !svc.isUnsaved()) { // on a full disk, removing its output frees space for its record
		if err := svc.endTree(ctx, unix.SIGKILL, time.Millisecond, forGood); err != nil {
			return err
		}
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := svc.Record()
	if err := r.MayChange("remove"); err != nil {
		return err
	}
	if r.Alive() {
		return errs.New(errs.Conflict, "service %s is %s", name, r.State).
			WithNext("%s; or remove it with --force", r.State.HowToStop(name))
	}
	r.Service.MarkReturn()
	if err := h.here.DropRootsAside(name); err != nil {
		return err
	}
	if err := svc.forget(ctx, r, resources.DropOutput); err != nil {
		return err
	}
	h.dropFailedLog(name)
	if err := svc.rearmLocked(ctx); err != nil {
		svc.supervise()
	}
	return nil
}

// dropFailedLog removes the log that CRIU wrote in the workload's last failed restore.
func (h *Host) dropFailedLog(name string) {
	if filepath.Base(name) == name {
		_ = os.Remove(h.here.FailedLog(name))               // most have none
		_ = os.Remove(filepath.Dir(h.here.FailedLog(name))) // unless others have one
	}
}

// Continue resumes a stopped tree. epoch is the one at which the cluster's record names this host as the owner. A tree
// that a migration left fenced continues only at a newer epoch.
func (h *Host) Continue(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	defer h.servers.Update() // its clients may reach it again
	svc, err := h.listed(name)
	if err != nil {
		return workload.Status{}, err
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	defer unlock()
	r := svc.Record()
	if err := mayContinue(r, epoch); err != nil {
		return svc.Status(), err
	}
	if err := resources.OutdatedOn(h.here).Reinstate(&r); err != nil {
		return svc.Status(), err
	}
	group := cgroup.Group(r.Place.Cgroup)
	if r.State == workload.Fenced && !r.Spec.HasOwnNetwork() { // it has given its address up
		if err := h.here.Address(r.Spec).Attach(ctx, true); err != nil {
			return svc.Status(), err
		}
	}
	if err := svc.resume(ctx, r); err != nil {
		return svc.Status(), errs.New(errs.KindOf(err), "continue service %s: %w", name, err)
	}
	if err := h.here.Address(r.Spec).Publish(ctx); err != nil {
		return svc.Status(), err
	}
	if err := group.Thaw(ctx); err != nil {
		return svc.Status(), err
	}
	r.State = workload.Running
	r.Epoch = epoch
	r.KeepStopped = nil
	r.Migration = ""
	r.Role = ""
	r.Place.Lock = ""
	r.Kept = nil
	r.Expected = records.Expected{}
	r.StopPending = false // the operator has found that it still serves after it was told to stop
	r.Service.MarkReturn()
	if err := h.here.Store.Put(r); err != nil {
		return svc.Status(), err
	}
	svc.supervise()
	return svc.Status(), nil
}

// resume undoes what has stopped r's tree.
func (svc *Service) resume(ctx context.Context, r records.Record) error {
	if r.Kept != nil {
		if err := svc.resumeKept(ctx, r); err != nil {
			return err
		}
	}
	return svc.host.here.Keeper(r.Spec.Name).Continue(ctx, r.Tree(), r.KeepStopped)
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
