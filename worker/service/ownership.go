package service

import (
	"context"
	"errors"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// errSuperseded is the reason for ending the commands of a tree that is fenced.
var errSuperseded = errs.New(errs.Conflict, "the command was ended: its service lives on another host by now")

// Superseded fences a tree whose workload was given to another host at epoch, while this host was presumed dead. It
// freezes the processes and blocks the address. If the tree has exited, its service is stopped and disarmed instead. A
// migration's source is abandoned. A tree at epoch or later is left alone. The copy
// is marked as outlived, so that guardData moves its volumes out of their paths.
func (h *Host) Superseded(ctx context.Context, name string, epoch migration.Epoch) error {
	svc, err := h.listed(name)
	if err != nil {
		return err
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := svc.Record()
	if r.Epoch < epoch && (r.State == workload.Lost || r.State == workload.Exited) {
		if err := svc.retireLocked(ctx, &r, records.Relinquished); err != nil {
			return err
		}
		r = svc.Record()
		if !r.Outlived {
			r.Outlived = true
			svc.keepLocked(r)
		}
		return nil
	}
	if r.Epoch < epoch && r.IsSource() {
		return svc.abandonLocked(ctx, r)
	}
	if r.Epoch >= epoch || r.State != workload.Running && r.State != workload.Stopped {
		return nil
	}
	h.execs.Kill(name, errSuperseded)
	group := cgroup.Group(r.Place.Cgroup)
	if r.State == workload.Running {
		r.KeepStopped = resources.StoppedIn(r.Pids())
	}
	if err := group.Freeze(ctx); err != nil {
		return err
	}
	if err := h.here.Address(r.Spec).Withdraw(ctx); err != nil { // the next heartbeat's reply repeats the order
		return errors.Join(err, svc.disarmLocked(ctx, &r, false))
	}
	r.State = workload.Fenced
	r.Migration = ""
	r.Role = "" // the migration to this host is over
	r.Outlived = true
	svc.keepLocked(r)
	h.log.Error("a tree was fenced: its workload lives on another host by now", "workload", name, "epoch", r.Epoch, "now", epoch,
		"next", "drover rm "+name+" --host with this host's name removes it")
	return svc.disarmFencedLocked(ctx)
}

// Relinquish keeps this host from starting a workload that has ended here and is about to be restored on another host.
// It refuses if the workload runs again, or its manager is starting it.
func (h *Host) Relinquish(ctx context.Context, name string) error {
	defer h.attached.Update(ctx, name)
	svc, err := h.listed(name)
	if err != nil {
		return err
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := svc.Record()
	switch {
	case r.HasEnded():
	case r.State == workload.Running, r.State == workload.Stopped:
		return errs.New(errs.Conflict, "service %s runs there again: a restored copy would be a second one", name).
			WithNext("keep it; or %s, and repeat the command", r.State.HowToStop(name))
	default:
		return nil
	}
	now := r
	h.driver(r.Spec).Guard.Renew(ctx, h.here, &now)
	if err := checkNotRunning(ctx, now); err != nil {
		return err
	}
	return svc.retireLocked(ctx, &r, records.Relinquished)
}

// Withdraw cancels an order to start, restore or continue a workload at epoch, whose outcome is unknown. It waits for
// an order in progress. If the order was carried out, that stands and the status has its epoch. Otherwise it will be
// rejected as outdated.
func (h *Host) Withdraw(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	if err := workload.ValidName("service", name); err != nil {
		return workload.Status{}, err
	}
	svc := h.service(name)
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	defer unlock()
	r := svc.Record()
	switch {
	case r.Epoch > epoch, r.Epoch == epoch && r.State != records.Gone:
	case r.Epoch+1 == epoch && r.Last != nil && (r.State == workload.Running || r.State == workload.Stopped):
		// it has restarted by itself, which counts as carried out
		r.Epoch = epoch
		if err := h.here.Store.Put(r); err != nil {
			return workload.Status{}, err
		}
	case r.State == records.Reserved, r.Alive() && r.State != workload.Fenced: // no other tree is started beside it
	default:
		if r.Armed(h.boot) && r.Epoch+1 < epoch { // another host may have owned it in between, so its files may be old
			if err := svc.retireLocked(ctx, &r, records.Relinquished); err != nil {
				return workload.Status{}, err
			}
		}
		r.Raise(epoch + 1)
		if err := h.here.Store.Put(r); err != nil {
			return workload.Status{}, err
		}
	}
	return svc.Status(), nil
}
