package service

import (
	"context"
	"errors"
	"io/fs"

	"drover/internal/errs"
	"drover/internal/model/restart"
	"drover/worker/driver/kinds"
	"drover/worker/records"
)

// DisarmLocked stops the service manager from starting r's program. ends is true if the tree is about to be ended. The
// caller holds the workload's lock.
func (sc *managerController) DisarmLocked(ctx context.Context, r *records.Record, ends bool) error {
	if r.HasEnded() && r.Stopping == records.ByOrder && r.Service.IsDisarmedForStop() { // processes may still be saving
		return sc.DisarmForStopLocked(ctx, r, ends)
	}
	return sc.disarmLocked(ctx, r, ends, r.Service.Disarm)
}

// DisarmForStopLocked is DisarmLocked for a unit that systemd is about to stop with the unit's own commands.
func (sc *managerController) DisarmForStopLocked(ctx context.Context, r *records.Record, ends bool) error {
	return sc.disarmLocked(ctx, r, ends, r.Service.DisarmForStop)
}

func (sc *managerController) disarmLocked(ctx context.Context, r *records.Record, ends bool, disarm func(context.Context) error) error {
	if r.Service.Name == "" {
		return nil
	}
	was := r.Service
	r.Service.Disarmed, r.Service.Returns, r.Service.Ends = true, false, ends
	if err := sc.Here.Store.Put(*r); err != nil {
		return err
	}
	err := disarm(ctx)
	if err != nil && (!was.Disarmed || was.Returns) { // it still counts as armed
		r.Service.MarkReturn()
		sc.Registry.Entry(r.Spec.Name).KeepLocked(*r)
	}
	return err
}

// BlockStarts keeps people from starting a disarmed container by hand: drover would not follow that tree.
func (sc *managerController) BlockStarts(r records.Record) {
	if r.Service.IsUnit() { // its drop-in does that
		return
	}
	if err := kinds.Driver(r.Spec).Guard.BlockStarts(r); err != nil && !errors.Is(err, fs.ErrNotExist) {
		sc.Log.Warn("a stopped service can still be started by hand", "workload", r.Spec.Name, "error", err)
	}
}

// KeepDown stops a service that was to stay down, if its manager has started it again nevertheless.
func (sc *managerController) KeepDown(ctx context.Context, r records.Record) {
	if !r.Service.Ends || !r.Service.Disarmed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if now, err := statusAfterExit(ctx, r); err == nil && (now.Up || now.Coming) {
		if err := r.Service.Stop(ctx); err != nil {
			sc.Log.Warn("a service that is to stay down has not stopped yet", "workload", r.Spec.Name, "error", err)
		}
	}
}

// DisarmIdleLocked disarms a service that must not run here, because a tree of its workload is about to be restored. It
// fails if the manager runs it, or has begun to start it. The caller holds e's lock, and undoes the disarming after an
// error.
func (sc *managerController) DisarmIdleLocked(ctx context.Context, r *records.Record) error {
	if r.Service.Name == "" {
		return nil
	}
	if err := sc.DisarmLocked(ctx, r, false); err != nil {
		return err
	}
	return checkNotRunning(ctx, *r)
}

// RetireLocked keeps this host from starting a workload whose tree has ended, until it gets a new epoch. It stops a
// tree that the service manager or a boot has started meanwhile. why is for Record.Stopping. The caller holds the
// workload's lock.
func (sc *managerController) RetireLocked(ctx context.Context, r *records.Record, why string) error {
	d, was := kinds.Driver(r.Spec), r.Service
	if d.Guard.Renew(ctx, sc.Here, r); was.Pinned && was.Name != r.Service.Name {
		if err := errors.Join(r.Service.Pin(ctx), was.Unpin(ctx)); err != nil {
			return err
		}
	}
	if why == records.Relinquished {
		if err := d.Guard.Relinquish(*r); err != nil {
			return err
		}
	}
	switch r.Apply(sc.Registry.Boot, restart.Retired{Reason: why}) {
	case restart.Nothing:
		return sc.Registry.Entry(r.Spec.Name).CheckStaysDownLocked()
	case restart.DisarmAndStop:
		if err := sc.DisarmLocked(ctx, r, false); err != nil {
			return err
		}
		if err := r.Service.Stop(ctx); err != nil && errs.KindOf(err) != errs.NotFound {
			return err
		}
		sc.BlockStarts(*r)
		r.Service.Ends = true // tells a later call that the service is stopped
	}
	if r.AddressKept == sc.Registry.Boot {
		if err := sc.Here.Disconnect(ctx, r.Spec); err != nil {
			return err
		}
	}
	r.AddressKept = ""
	sc.Log.Info("a workload is kept from being started here", "workload", r.Spec.Name, "why", why)
	return sc.Here.Store.Put(*r)
}
