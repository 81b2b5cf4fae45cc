package service

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// ending is one order to end a tree, for good or for a restart.
type ending struct {
	stopAttempt
	svc    *Service
	signal unix.Signal     // the one that the operator has asked for, or 0
	kills  bool            // the operator allows SIGKILL once the stop is overdue
	exit   <-chan struct{} // nil if the tree had ended before
	number int64           // among the workload's orders
}

// endTree ends the service's tree as Stop does. prepare may change the record beforehand, or refuse.
func (svc *Service) endTree(
	ctx context.Context, sig unix.Signal, grace time.Duration, prepare func(*records.Record) error,
) error {
	o := &ending{svc: svc, signal: sig, kills: grace > 0 || sig == unix.SIGKILL}
	o.Limit = cmp.Or(max(grace, 0), svc.host.stopLimit)
	if err := svc.withLock(ctx, func() error { return svc.beginEndLocked(ctx, o, prepare) }); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // a half-stopped tree would get no restore points and no restart
	if !o.kills {
		ctx = svc.host.ctx // a unit's timeout may be hours, and must not hold up the worker's shutdown
	}
	err := svc.endRoot(ctx, o)
	if err == nil {
		err = svc.finishUnit(ctx, o)
	}
	if err != nil && ctx.Err() != nil {
		return errs.New(errs.Unavailable, "the worker is shutting down, and service %s has not ended yet", svc.Name).
			WithNext("repeat the command when the worker is back")
	}
	return err
}

// beginEndLocked completes o, records it, and disarms the tree's manager.
func (svc *Service) beginEndLocked(ctx context.Context, o *ending, prepare func(*records.Record) error) error {
	runsAsUnit, err := svc.askManagerLocked(ctx, o)
	if err != nil {
		return err
	}
	r := o.svc.Record()
	if err := r.MayChange("stop"); err != nil {
		return err
	}
	if r.Alive() && !o.kills && r.State != workload.Fenced && isPaused(r) {
		return cannotSave(r)
	}
	if err := prepare(&r); err != nil {
		return err
	}
	o.Tree = r
	o.Began = time.Now()
	if r.HasEnded() {
		return svc.stopEnded(ctx, r)
	}
	if !r.Alive() {
		return nil
	}
	if isPaused(r) { // it cannot act on a signal
		o.signal = unix.SIGKILL
		o.kills = true
		o.Limit = time.Nanosecond
	}
	r.Stopping = records.ByOrder
	o.svc.keepLocked(r)
	if err := svc.disarmForEndLocked(ctx, &r, runsAsUnit && o.signal != unix.SIGKILL); err != nil {
		r.Apply(svc.host.boot, restart.StopFailed{})
		o.svc.keepLocked(r)
		o.svc.supervise()
		return err
	}
	o.svc.setStopping(r.OutputHeld && r.State == workload.Running)
	o.BySystemd, o.exit, o.number = runsAsUnit, o.svc.exitChannel(), o.svc.endOrders.Add(1)
	if r.Kept != nil { // its dump holds it, and would keep even a killed tree from ending
		return svc.endKept(ctx, r)
	}
	return nil
}

func isPaused(r records.Record) bool {
	return r.State != workload.Running || cgroup.Group(r.Place.Cgroup).Frozen()
}

// cannotSave refuses to end a tree that is paused, or frozen because its lease has run out.
func cannotSave(r records.Record) error {
	const orKill = "; or give up what it has not saved: drover stop %[1]s --signal 9"
	if r.State == workload.Stopped {
		return errs.New(errs.Conflict, "service %s is paused, and cannot save its data", r.Spec.Name).
			WithNext("drover continue %[1]s, then repeat the command"+orKill, r.Spec.Name)
	}
	return errs.New(errs.Conflict, "service %s is frozen, and cannot save its data", r.Spec.Name).
		WithNext("drover show %[1]s says why"+orKill, r.Spec.Name)
}

// askManagerLocked puts the settings of a running tree's unit or container into o. It reports whether systemd runs that
// tree as a plain unit.
func (svc *Service) askManagerLocked(ctx context.Context, o *ending) (runsAsUnit bool, err error) {
	r := o.svc.Record()
	if r.Service.Name == "" || isPaused(r) || o.signal == unix.SIGKILL {
		return false, nil
	}
	settings, err := r.Service.Stopping(ctx)
	if err != nil && errs.KindOf(err) == errs.NotFound {
		return false, nil
	}
	o.Settings = settings
	if err != nil || !r.Service.IsPlainUnit() {
		return false, err
	}
	if !o.svc.filling.Load() { // systemd may be yet to take over a tree that has just arrived
		_ = o.svc.rearmLocked(ctx) // if it does not, the tree gets the unit's signal
	}
	return r.Service.Owns(ctx, r.Pid)
}

// disarmForEndLocked keeps r's manager from starting another tree. Only a stop for good also blocks starts by hand.
func (svc *Service) disarmForEndLocked(ctx context.Context, r *records.Record, bySystemd bool) error {
	if bySystemd {
		return svc.disarmForStopLocked(ctx, r, !r.Again)
	}
	err := svc.disarmLocked(ctx, r, !r.Again)
	if err == nil && r.Service.Name != "" && !r.Again {
		svc.blockStarts(*r)
	}
	return err
}

// endRoot tells the program to stop, and waits until its end is recorded.
func (svc *Service) endRoot(ctx context.Context, o *ending) error {
	if o.exit == nil {
		return nil
	}
	wait.Until(ctx, AskEvery/4, func() bool { return o.Overdue() || !svc.stopsLater(ctx, o.Tree) })
	o.Began = time.Now()
	if err := svc.tellToEnd(ctx, o); err != nil && rootLives(o.Tree) {
		svc.takeBackEnd(ctx, o, false)
		return err
	}
	if o.kills {
		wait.Until(ctx, AskEvery/20, func() bool { return o.Overdue() || !rootLives(o.Tree) })
		if o.Overdue() {
			if err := svc.killTree(ctx, o); err != nil {
				return err
			}
		}
	} else if err := o.Await(ctx); err != nil {
		svc.takeBackEnd(ctx, o, true)
		return errs.New(errs.Failed, "%w", err).WithNext("%s; fix the cause and repeat the command; with --grace 10m it "+
			"has that long, and is then killed", o.Tree.Spec.WhereOutputIs("its host"))
	}
	if !closedWithin(ctx, o.exit, resources.EndTime) {
		return errs.New(errs.Timeout, "service %s has not ended completely", o.svc.Name).WithNext("see what holds it: cat /proc/%d/stack", o.Tree.Pid)
	}
	return nil
}

func (svc *Service) tellToEnd(ctx context.Context, o *ending) error {
	if o.signal != 0 {
		return sendToRoot(o.Tree, o.signal)
	}
	_, err := o.Tell(ctx)
	if err != nil && o.BySystemd {
		svc.host.log.Warn("systemd refuses to stop a unit, which gets its signal instead", "workload", o.svc.Name, "error", err)
		o.BySystemd = false
		_, err = o.Tell(ctx)
	}
	return err
}

// takeBackEnd cancels an order whose tree still lives, unless a later order has taken over. told says that the program has
// got it. If the worker is shutting down, the next one decides.
func (svc *Service) takeBackEnd(ctx context.Context, o *ending, told bool) {
	if ctx.Err() != nil {
		return
	}
	_ = o.svc.withLock(ctx, func() error { // it fails only if the worker ends
		r := o.svc.Record()
		isSameTree := sameTree(o.Tree)(&r) == nil
		if !isSameTree || r.Stopping != records.ByOrder || o.svc.endOrders.Load() != o.number {
			return nil
		}
		startable := r.Service.Name != "" || r.Spec.Traits().Sandboxed
		r.Apply(svc.host.boot, restart.StopFailed{MayStillEnd: told && startable})
		o.svc.keepLocked(r)
		o.svc.setStopping(false)
		return nil
	})
	o.svc.supervise()
}

// killTree ends what is left of a tree. What systemd runs afterwards, such as ExecStopPost=, gets the usual time.
func (svc *Service) killTree(ctx context.Context, o *ending) error {
	o.kills = false
	o.Began = time.Now()
	o.Limit = 0
	return o.svc.withLock(ctx, func() (err error) {
		r := o.svc.Record()
		if r.Pid != o.Tree.Pid || r.Birth != o.Tree.Birth {
			return nil // another tree by now
		}
		if err := r.MayChange("stop"); err != nil {
			return err
		}
		if r.HasEnded() && r.Service.Name != "" && !r.Service.Disarmed { // its manager may have started another
			return nil
		}
		for _, t := range svc.host.driver(r.Spec).Inspector.Trees(r) {
			err = errors.Join(err, cgroup.Group(t.Cgroup).Kill(ctx))
		}
		return err
	})
}

// finishUnit waits until systemd has done the rest of a unit's stop. A unit that is to stay down is then disarmed fully.
func (svc *Service) finishUnit(ctx context.Context, o *ending) error {
	if o.signal == unix.SIGKILL && o.Tree.HasEnded() && o.Tree.Service.IsPlainUnit() { // an earlier stop may have left processes
		if st, err := o.Tree.Service.Stopping(ctx); err == nil && st.Rest == supervisor.RestIsTold && len(o.Tree.Pids()) > 0 {
			if err := svc.killTree(ctx, o); err != nil {
				return err
			}
		}
	}
	for o.Tree.Service.IsDisarmedForStop() {
		err := o.svc.withLock(ctx, func() error {
			r := o.svc.Record()
			if r.Birth != o.Tree.Birth || !r.HasEnded() {
				return nil
			}
			if err := svc.finishStopLocked(ctx, r); err != nil || !r.Service.Disarmed || !r.Service.Ends {
				return err
			}
			if err := r.Service.Disarm(ctx); err != nil { // the drop-in that it has prevents starts too
				svc.host.log.Warn("a stopped unit keeps its stop commands", "workload", o.svc.Name, "error", err)
			}
			return nil
		})
		left := errors.Is(err, errProcessesLeft)
		switch {
		case err == nil, left && !o.kills:
			return err
		case o.kills && o.Overdue():
			if err := svc.killTree(ctx, o); err != nil {
				return err
			}
		case o.Overdue() && !o.systemdIsBusy(ctx):
			return errs.New(errs.Timeout, "the program of service %s has ended, but: %w", o.svc.Name, err).
				WithNext("see `systemctl status %s` on its host", o.Tree.Service.Name)
		}
		if !wait.Sleep(ctx, AskEvery/4) {
			return ctx.Err()
		}
	}
	return nil
}

// systemdIsBusy reports whether systemd is stopping the unit, with a timeout of its own.
func (o *ending) systemdIsBusy(ctx context.Context) bool {
	now, err := o.Tree.Service.Stopping(ctx)
	return err == nil && now.Busy
}
