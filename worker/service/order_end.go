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
	"drover/worker/driver/kinds"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// ending is one order to end a tree, for good or for a restart.
type ending struct {
	stopAttempt
	e      *Entry
	signal unix.Signal     // the one that the operator has asked for, or 0
	kills  bool            // the operator allows SIGKILL once the stop is overdue
	exit   <-chan struct{} // nil if the tree had ended before
	number int64           // among the workload's orders
}

// end ends e's tree as Stop does. prepare may change the record beforehand, or refuse.
func (ex *Executor) end(
	ctx context.Context, e *Entry, sig unix.Signal, grace time.Duration, prepare func(*records.Record) error,
) error {
	o := &ending{e: e, signal: sig, kills: grace > 0 || sig == unix.SIGKILL}
	o.Limit = cmp.Or(max(grace, 0), ex.StopLimit)
	if err := e.WithLock(ctx, func() error { return ex.beginLocked(ctx, o, prepare) }); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // a half-stopped tree would get no restore points and no restart
	if !o.kills {
		ctx = ex.Registry.Context() // a unit's timeout may be hours, and must not hold up the worker's shutdown
	}
	err := ex.endRoot(ctx, o)
	if err == nil {
		err = ex.finishUnit(ctx, o)
	}
	if err != nil && ctx.Err() != nil {
		return errs.New(errs.Unavailable, "the worker is shutting down, and service %s has not ended yet", e.Name).
			WithNext("repeat the command when the worker is back")
	}
	return err
}

// beginLocked completes o, records it, and disarms the tree's manager.
func (ex *Executor) beginLocked(ctx context.Context, o *ending, prepare func(*records.Record) error) error {
	runsAsUnit, err := ex.askManagerLocked(ctx, o)
	if err != nil {
		return err
	}
	r := o.e.Record()
	if err := r.MayChange("stop"); err != nil {
		return err
	}
	if r.Alive() && !o.kills && r.State != workload.Fenced && isPaused(r) {
		return cannotSave(r)
	}
	if err := prepare(&r); err != nil {
		return err
	}
	o.Tree, o.Began = r, time.Now()
	if r.HasEnded() {
		return ex.stopEnded(ctx, r)
	}
	if !r.Alive() {
		return nil
	}
	if isPaused(r) { // it cannot act on a signal
		o.signal, o.kills, o.Limit = unix.SIGKILL, true, time.Nanosecond
	}
	r.Stopping = records.ByOrder
	o.e.KeepLocked(r)
	if err := ex.disarmLocked(ctx, &r, runsAsUnit && o.signal != unix.SIGKILL); err != nil {
		r.Apply(ex.Registry.Boot, restart.StopFailed{})
		o.e.KeepLocked(r)
		ex.Follower.Supervise(o.e)
		return err
	}
	ex.Outputs.SetStopping(o.e, r.OutputHeld && r.State == workload.Running)
	o.BySystemd, o.exit, o.number = runsAsUnit, o.e.Exited(), ex.endings.Of(o.e).Add(1)
	if r.Kept != nil { // its dump holds it, and would keep even a killed tree from ending
		return ex.Dumper.EndKept(ctx, r)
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
func (ex *Executor) askManagerLocked(ctx context.Context, o *ending) (runsAsUnit bool, err error) {
	r := o.e.Record()
	if r.Service.Name == "" || isPaused(r) || o.signal == unix.SIGKILL {
		return false, nil
	}
	settings, err := r.Service.Stopping(ctx)
	if err != nil && errs.KindOf(err) == errs.NotFound {
		return false, nil
	}
	if o.Settings = settings; err != nil || !r.Service.IsPlainUnit() {
		return false, err
	}
	if !o.e.Filling.Load() { // systemd may be yet to take over a tree that has just arrived
		_ = ex.Services.RearmLocked(ctx, o.e) // if it does not, the tree gets the unit's signal
	}
	return r.Service.Owns(ctx, r.Pid)
}

// disarmLocked keeps r's manager from starting another tree. Only a stop for good also blocks starts by hand.
func (ex *Executor) disarmLocked(ctx context.Context, r *records.Record, bySystemd bool) error {
	if bySystemd {
		return ex.Services.DisarmForStopLocked(ctx, r, !r.Again)
	}
	err := ex.Services.DisarmLocked(ctx, r, !r.Again)
	if err == nil && r.Service.Name != "" && !r.Again {
		ex.Services.BlockStarts(*r)
	}
	return err
}

// endRoot tells the program to stop, and waits until its end is recorded.
func (ex *Executor) endRoot(ctx context.Context, o *ending) error {
	if o.exit == nil {
		return nil
	}
	wait.Until(ctx, AskEvery/4, func() bool { return o.Overdue() || !ex.Services.StopsLater(ctx, o.Tree) })
	o.Began = time.Now()
	if err := ex.tell(ctx, o); err != nil && rootLives(o.Tree) {
		ex.takeBack(ctx, o, false)
		return err
	}
	if o.kills {
		wait.Until(ctx, AskEvery/20, func() bool { return o.Overdue() || !rootLives(o.Tree) })
		if o.Overdue() {
			if err := ex.kill(ctx, o); err != nil {
				return err
			}
		}
	} else if err := o.Await(ctx); err != nil {
		ex.takeBack(ctx, o, true)
		return errs.New(errs.Failed, "%w", err).WithNext("%s; fix the cause and repeat the command; with --grace 10m it "+
			"has that long, and is then killed", o.Tree.Spec.WhereOutputIs("its host"))
	}
	if !closedWithin(ctx, o.exit, resources.EndTime) {
		return errs.New(errs.Timeout, "service %s has not ended completely", o.e.Name).WithNext("see what holds it: cat /proc/%d/stack", o.Tree.Pid)
	}
	return nil
}

func (ex *Executor) tell(ctx context.Context, o *ending) error {
	if o.signal != 0 {
		return sendToRoot(o.Tree, o.signal)
	}
	_, err := o.Tell(ctx)
	if err != nil && o.BySystemd {
		ex.Log.Warn("systemd refuses to stop a unit, which gets its signal instead", "workload", o.e.Name, "error", err)
		o.BySystemd = false
		_, err = o.Tell(ctx)
	}
	return err
}

// takeBack cancels an order whose tree still lives, unless a later order has taken over. told says that the program has
// got it. If the worker is shutting down, the next one decides.
func (ex *Executor) takeBack(ctx context.Context, o *ending, told bool) {
	if ctx.Err() != nil {
		return
	}
	_ = o.e.WithLock(ctx, func() error { // it fails only if the worker ends
		r := o.e.Record()
		isSameTree := sameTree(o.Tree)(&r) == nil
		if !isSameTree || r.Stopping != records.ByOrder || ex.endings.Of(o.e).Load() != o.number {
			return nil
		}
		startable := r.Service.Name != "" || r.Spec.Traits().Sandboxed
		r.Apply(ex.Registry.Boot, restart.StopFailed{MayStillEnd: told && startable})
		o.e.KeepLocked(r)
		ex.Outputs.SetStopping(o.e, false)
		return nil
	})
	ex.Follower.Supervise(o.e)
}

// kill ends what is left of a tree. What systemd runs afterwards, such as ExecStopPost=, gets the usual time.
func (ex *Executor) kill(ctx context.Context, o *ending) error {
	o.kills, o.Began, o.Limit = false, time.Now(), 0
	return o.e.WithLock(ctx, func() (err error) {
		r := o.e.Record()
		if r.Pid != o.Tree.Pid || r.Birth != o.Tree.Birth {
			return nil // another tree by now
		}
		if err := r.MayChange("stop"); err != nil {
			return err
		}
		if r.HasEnded() && r.Service.Name != "" && !r.Service.Disarmed { // its manager may have started another
			return nil
		}
		for _, t := range kinds.Driver(r.Spec).Inspector.Trees(r) {
			err = errors.Join(err, cgroup.Group(t.Cgroup).Kill(ctx))
		}
		return err
	})
}

// finishUnit waits until systemd has done the rest of a unit's stop. A unit that is to stay down is then disarmed fully.
func (ex *Executor) finishUnit(ctx context.Context, o *ending) error {
	if o.signal == unix.SIGKILL && o.Tree.HasEnded() && o.Tree.Service.IsPlainUnit() { // an earlier stop may have left processes
		if st, err := o.Tree.Service.Stopping(ctx); err == nil && st.Rest == supervisor.RestIsTold && len(o.Tree.Pids()) > 0 {
			if err := ex.kill(ctx, o); err != nil {
				return err
			}
		}
	}
	for o.Tree.Service.IsDisarmedForStop() {
		err := o.e.WithLock(ctx, func() error {
			r := o.e.Record()
			if r.Birth != o.Tree.Birth || !r.HasEnded() {
				return nil
			}
			if err := ex.Services.FinishStopLocked(ctx, r); err != nil || !r.Service.Disarmed || !r.Service.Ends {
				return err
			}
			if err := r.Service.Disarm(ctx); err != nil { // the drop-in that it has prevents starts too
				ex.Log.Warn("a stopped unit keeps its stop commands", "workload", o.e.Name, "error", err)
			}
			return nil
		})
		left := errors.Is(err, errProcessesLeft)
		switch {
		case err == nil, left && !o.kills:
			return err
		case o.kills && o.Overdue():
			if err := ex.kill(ctx, o); err != nil {
				return err
			}
		case o.Overdue() && !o.systemdIsBusy(ctx):
			return errs.New(errs.Timeout, "the program of service %s has ended, but: %w", o.e.Name, err).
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
