package service

import (
	"context"
	"errors"
	"io/fs"

	"drover/internal/errs"
	"drover/internal/model/restart"
	"drover/worker/records"
)

// disarmLocked stops the service manager from starting r's program. ends is true if the tree is about to be ended. The
// caller holds the workload's lock.
func (svc *Service) disarmLocked(ctx context.Context, r *records.Record, ends bool) error {
	if r.HasEnded() && r.Stopping == records.ByOrder && r.Service.IsDisarmedForStop() { // processes may still be saving
		return svc.disarmForStopLocked(ctx, r, ends)
	}
	return svc.disarmWithLocked(ctx, r, ends, r.Service.Disarm)
}

// disarmForStopLocked is disarmLocked for a unit that systemd is about to stop with the unit's own commands.
func (svc *Service) disarmForStopLocked(ctx context.Context, r *records.Record, ends bool) error {
	return svc.disarmWithLocked(ctx, r, ends, r.Service.DisarmForStop)
}

func (svc *Service) disarmWithLocked(ctx context.Context, r *records.Record, ends bool, disarm func(context.Context) error) error {
	if r.Service.Name == "" {
		return nil
	}
	was := r.Service
	r.Service.Disarmed = true
	r.Service.Returns = false
	r.Service.Ends = ends
	if err := svc.host.here.Store.Put(*r); err != nil {
		return err
	}
	err := disarm(ctx)
	if err != nil && (!was.Disarmed || was.Returns) { // it still counts as armed
		r.Service.MarkReturn()
		svc.host.service(r.Spec.Name).keepLocked(*r)
	}
	return err
}

// blockStarts keeps people from starting a disarmed container by hand: drover would not follow that tree.
func (svc *Service) blockStarts(r records.Record) {
	if r.Service.IsUnit() { // its drop-in does that
		return
	}
	if err := svc.host.driver(r.Spec).Guard.BlockStarts(r); err != nil && !errors.Is(err, fs.ErrNotExist) {
		svc.host.log.Warn("a stopped service can still be started by hand", "workload", r.Spec.Name, "error", err)
	}
}

// keepDown stops a service that was to stay down, if its manager has started it again nevertheless.
func (svc *Service) keepDown(ctx context.Context, r records.Record) {
	if !r.Service.Ends || !r.Service.Disarmed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if now, err := statusAfterExit(ctx, r); err == nil && (now.Up || now.Coming) {
		if err := r.Service.Stop(ctx); err != nil {
			svc.host.log.Warn("a service that is to stay down has not stopped yet", "workload", r.Spec.Name, "error", err)
		}
	}
}

// disarmIdleLocked disarms a service that must not run here, because a tree of its workload is about to be restored. It
// fails if the manager runs it, or has begun to start it. The caller holds the lock, and undoes the disarming after an
// error.
func (svc *Service) disarmIdleLocked(ctx context.Context, r *records.Record) error {
	if r.Service.Name == "" {
		return nil
	}
	if err := svc.disarmLocked(ctx, r, false); err != nil {
		return err
	}
	return checkNotRunning(ctx, *r)
}

// retireLocked keeps this host from starting a workload whose tree has ended, until it gets a new epoch. It stops a
// tree that the service manager or a boot has started meanwhile. why is for Record.Stopping. The caller holds the
// workload's lock.
func (svc *Service) retireLocked(ctx context.Context, r *records.Record, why string) error {
	d := svc.host.driver(r.Spec)
	was := r.Service
	d.Guard.Renew(ctx, svc.host.here, r)
	if was.Pinned && was.Name != r.Service.Name {
		if err := errors.Join(r.Service.Pin(ctx), was.Unpin(ctx)); err != nil {
			return err
		}
	}
	if why == records.Relinquished {
		if err := d.Guard.Relinquish(*r); err != nil {
			return err
		}
	}
	switch r.Apply(svc.host.boot, restart.Retired{Reason: why}) {
	case restart.Nothing:
		return svc.host.service(r.Spec.Name).checkStaysDownLocked()
	case restart.DisarmAndStop:
		if err := svc.disarmLocked(ctx, r, false); err != nil {
			return err
		}
		if err := r.Service.Stop(ctx); err != nil && errs.KindOf(err) != errs.NotFound {
			return err
		}
		svc.blockStarts(*r)
		r.Service.Ends = true // tells a later call that the service is stopped
	}
	if r.AddressKept == svc.host.boot {
		if err := svc.host.here.Disconnect(ctx, r.Spec); err != nil {
			return err
		}
	}
	r.AddressKept = ""
	svc.host.log.Info("a workload is kept from being started here", "workload", r.Spec.Name, "why", why)
	return svc.host.here.Store.Put(*r)
}
