package workloads

import (
	"context"
	"errors"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
)

// Outlived fences a tree whose workload was given to another host at epoch, while this host was presumed dead. It
// freezes the processes and blocks the address. If the tree has exited, its service is stopped and disarmed instead. A
// migration's source is abandoned. A tree at epoch or later is left alone.
func (h *Host) Outlived(ctx context.Context, name string, epoch migration.Epoch) error {
	e, err := h.known(name)
	if err != nil {
		return err
	}
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := h.record(e)
	if r.Epoch < epoch && (r.State == workload.Lost || r.State == workload.Exited) {
		return h.retire(ctx, &r, records.ByCession)
	}
	if r.Epoch < epoch && r.IsSource() {
		return h.abandon(ctx, e, r)
	}
	if r.Epoch >= epoch || r.State != workload.Running && r.State != workload.Stopped {
		return nil
	}
	h.execs.Kill(name, errOutlived)
	group := cgroup.Group(r.Place.Cgroup)
	if r.State == workload.Running {
		r.KeepStopped = resources.StoppedIn(r.Pids())
	}
	if err := group.Freeze(ctx); err != nil {
		return err
	}
	if err := h.here.Address(r.Spec).Withdraw(ctx); err != nil {
		return err
	}
	r.State, r.Migration, r.Role = workload.Fenced, "", "" // the migration to this host is over
	if err := h.store.Put(r); err != nil {
		return err
	}
	h.log.Error("a tree was fenced: its workload lives on another host by now", "workload", name, "epoch", r.Epoch, "now", epoch,
		"next", "drover rm "+name+" --host with this host's name removes it")
	return errors.Join(drivers.For(r.Spec).Guard.Relinquish(r), h.disarm(ctx, &r, false)) // else a watchdog would end the tree, and start another
}

// Cede keeps this host from starting a workload that has ended here and is about to be restored on another host. It
// refuses if the workload runs again, or its manager is starting it.
func (h *Host) Cede(ctx context.Context, name string) error {
	e, err := h.known(name)
	if err != nil {
		return err
	}
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := h.record(e)
	switch {
	case r.HasEnded():
	case r.State == workload.Running, r.State == workload.Stopped:
		return errs.New(errs.Conflict, "workload %s runs there again: a restored copy would be a second one", name).
			WithNext("keep it; or stop it with `drover stop %s`, and repeat the command", name)
	default:
		return nil
	}
	now := r
	drivers.For(r.Spec).Guard.Renew(ctx, h.here, &now)
	if err := notRunning(ctx, now); err != nil {
		return err
	}
	return h.retire(ctx, &r, records.ByCession)
}

// retire keeps this host from starting a workload whose tree has ended, until it gets a new epoch. It stops a tree that
// the service manager or a boot has started meanwhile. why is for Record.Stopping. The caller holds the workload's turn.
func (h *Host) retire(ctx context.Context, r *records.Record, why string) error {
	d, was := drivers.For(r.Spec), r.Service
	if d.Guard.Renew(ctx, h.here, r); was.Pinned && was.Name != r.Service.Name {
		if err := errors.Join(r.Service.Pin(ctx), was.Unpin(ctx)); err != nil {
			return err
		}
	}
	if why == records.ByCession {
		if err := d.Guard.Relinquish(*r); err != nil {
			return err
		}
	}
	switch r.Apply(h.boot, restart.Retired{Reason: why}) {
	case restart.Nothing:
		return h.staysDown(h.entry(r.Spec.Name))
	case restart.DisarmAndStop:
		if err := h.disarm(ctx, r, false); err != nil {
			return err
		}
		if err := r.Service.Stop(ctx); err != nil && errs.KindOf(err) != errs.NotFound {
			return err
		}
		h.bar(*r)
		r.Service.Ends = true // this is done
	}
	if r.AddressKept == h.boot {
		if err := h.here.Disconnect(ctx, r.Spec); err != nil {
			return err
		}
	}
	r.AddressKept = ""
	h.log.Info("a workload is kept from being started here", "workload", r.Spec.Name, "why", why)
	return h.store.Put(*r)
}
