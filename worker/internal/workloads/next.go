package workloads

import (
	"context"
	"path/filepath"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/supervisor"
	"drover/worker/internal/tree/cgroup"
)

// A workload outlasts its trees. While this host may start another (records.Record.Armed), a goroutine waits for it: it
// finds the one that the service manager starts, or starts one by the restart policy. The epoch stays.

const (
	// lookEvery is how often an ended workload is looked at. Its manager is asked that often only if there is a sign of
	// a start, and otherwise every askEvery.
	lookEvery = 100 * time.Millisecond
	askEvery  = 10 * time.Second
)

// awaitNext waits in the background for the next tree of e, if it has ended. Call it after each change that may arm it.
func (h *Host) awaitNext(e *entry) {
	if !h.record(e).HasEnded() || h.here.Drill || e.awaits.Add(1) > 1 {
		return
	}
	h.tasks.Go(func() {
		for w := (&waiter{h: h, e: e}); ; {
			calls := e.awaits.Load()
			if w.look(h.ctx) && wait.Sleep(h.ctx, w.pause()) { // managers send no event for a unit that they have unloaded
				continue
			}
			if e.awaits.CompareAndSwap(calls, 0) {
				return
			}
		}
	})
}

// waiter waits for one workload's next tree.
type waiter struct {
	h         *Host
	e         *entry
	asked     time.Time
	now       supervisor.Now // the answer then
	addressed time.Time      // when the host got the address for a start that is due, until that start is ordered
	populated bool           // its cgroup, at the last look
	fails     string         // why the last look has failed
}

// pause returns the time until the next look. podman is asked by a program, which takes a tenth of a second.
func (w *waiter) pause() time.Duration {
	if w.fails != "" || w.h.record(w.e).Spec.Traits().SlowManager {
		return 5 * lookEvery
	}
	return lookEvery
}

// look takes the workload one step towards its next tree, and reports whether to look again.
func (w *waiter) look(ctx context.Context) (again bool) {
	h, e := w.h, w.e
	err := e.with(ctx, func() (err error) {
		if again, err = true, h.settleBoot(ctx, e); err != nil {
			return err
		}
		r, tick := h.record(e), restart.Tick{Now: time.Now()}
		do := r.Apply(h.boot, tick)
		if do == restart.AskLease {
			tick.Leased = restart.Is(h.cfg.Leased(e.name))
			do = r.Apply(h.boot, tick)
		}
		switch do {
		case restart.Nothing:
			again = false
		case restart.PollManager:
			return w.lookAtService(ctx, r)
		case restart.StartCommand:
			h.startCommand(ctx, e, r)
		}
		return nil
	})
	was := w.fails
	if w.fails = ""; err != nil && ctx.Err() == nil {
		if w.fails = "its next tree cannot be followed: " + err.Error(); w.fails != was {
			h.log.Error("cannot follow a workload's next tree; retrying", "workload", e.name, "error", err)
		}
	}
	if w.fails != was {
		h.setTrouble(e, w.fails)
	}
	return again
}

// settleBoot decides whether a workload starts now that its host has booted. One that may have been recovered elsewhere,
// and one that drover itself starts, asks for the record's confirmation. The caller holds e's turn.
func (h *Host) settleBoot(ctx context.Context, e *entry) error {
	r := h.record(e)
	if !r.RestartState(h.boot).AwaitsBootDecision() {
		return nil
	}
	boots := false
	if r.Service.Name != "" {
		ctx, cancel := context.WithTimeout(ctx, askWithin)
		defer cancel()
		now, err := r.Service.Now(ctx)
		if err != nil {
			return err
		}
		boots = now.Boots || r.Service.Disarmed && r.Service.Boots
	}
	r.Apply(h.boot, restart.HostBooted{Now: time.Now().UTC(), Enabled: boots})
	h.keep(e, r)
	return nil
}

// lookAtService follows the tree that a service's manager has started, or notes whether one is coming.
func (w *waiter) lookAtService(ctx context.Context, r records.Record) (err error) {
	h, e := w.h, w.e
	if !w.signOfStart(r) {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	if w.now, err = r.Service.Now(asking); err != nil {
		return err
	}
	w.asked = time.Now()
	event := restart.ManagerPolled{Now: w.asked, Manager: *managerStatus(w.now), AddressTakenAt: w.addressed, MayBeRecreated: r.Spec.Traits().Recreated}
	for {
		switch r.Apply(h.boot, event) {
		case restart.TakeAddress:
			if err := h.takeAddress(ctx, r.Spec); err != nil {
				return err
			}
			r.AddressKept = h.boot
			if h.keep(e, r); r.StartDue {
				w.addressed = time.Now()
				return nil // the manager's answer is out of date by now
			}
		case restart.AttachTree:
			if err := h.attachNext(ctx, e, r); err == nil || errs.KindOf(err) != errs.NotFound {
				return err
			}
			event.NoTree, event.Now = true, time.Now()
		case restart.StartService:
			w.addressed = time.Time{}
			var failed *restart.StartFailed
			if err := r.Service.Start(ctx); err != nil {
				failed = &restart.StartFailed{At: time.Now().UTC(), Why: err.Error()}
			}
			event.Start = restart.Is(failed)
		case restart.Save:
			h.keep(e, r)
			return nil
		default:
			return nil
		}
	}
}

// signOfStart reports whether to ask a service's manager now.
func (w *waiter) signOfStart(r records.Record) bool {
	group := r.Place.Cgroup
	if w.now.Cgroup != "" {
		group = filepath.Join(w.h.here.Mount, w.now.Cgroup)
	}
	was, since := w.populated, time.Since(w.asked)
	w.populated = cgroup.Group(group).Populated() // it stays so if the last tree has left processes behind
	return r.StartDue || r.End.Restarts() || w.now.Settling || w.fails != "" || since > askEvery || w.populated && (!was || since > time.Second)
}

// takeAddress gives this host the address of a service that is about to start here, unless another machine has it.
func (h *Host) takeAddress(ctx context.Context, s workload.Spec) error {
	a := h.here.Address(s)
	for _, other := range h.store.Others(s.Name) {
		if other.Alive() && h.here.Address(other.Spec).Addr() == a.Addr() {
			return workload.AddressTaken(s, "workload "+other.Spec.Name)
		}
	}
	if who, err := a.Holder(ctx); err == nil && who != "" && who != workload.ThisHost {
		return workload.AddressTaken(s, who)
	}
	if err := a.Attach(ctx, false); err != nil {
		return err
	}
	return a.Publish(ctx)
}

// attachNext puts the tree that a service's manager has started under a keeper. It fails with errs.NotFound if there is
// none. The record names the tree only afterwards, so that no clean-up after a crash can kill it.
func (h *Host) attachNext(ctx context.Context, e *entry, old records.Record) error {
	if err := h.here.EndKeeper(ctx, e.name); err != nil { // of a worker that died here
		return err
	}
	var u resources.Undo
	defer u.Run(ctx, h.log)
	r := old.Next(h.boot)
	last := *old.End
	if r.Last = &last; last.Cause == workload.StoppedBy && last.By != "" && time.Since(last.At) < askEvery {
		last.Cause, last.By = workload.Restarted, "" // podman's restart is a stop and a start
	}
	r.Place.Foreign = old.Place.Foreign
	if err := drivers.For(r.Spec).Lifecycle.Again(ctx, h.here, &r, &u); err != nil {
		return err
	}
	u.Keep()
	r.Started, r.Began = time.Now().UTC(), time.Time{}
	h.keep(e, r)
	h.follow(e)
	h.log.Info("a service has another tree", "workload", e.name, "pid", r.Pid)
	return nil
}

// startCommand starts the next tree of a workload that drover runs. A failure counts as a crash of that tree.
func (h *Host) startCommand(ctx context.Context, e *entry, old records.Record) {
	r := old.Next(h.boot)
	r.Restoring = &records.Restoring{Before: old} // a worker that dies now must not forget the workload
	err := h.replaceTree(ctx, e, old, r, func(ctx context.Context, r *records.Record, u *resources.Undo) error {
		defer func() { r.Restoring = nil }()
		return drivers.For(r.Spec).Lifecycle.Again(ctx, h.here, r, u)
	})
	if err == nil {
		h.log.Info("workload started again", "workload", e.name, "pid", h.record(e).Pid)
		return
	}
	h.log.Error("a workload could not be started again", "workload", e.name, "error", err)
	old.Exited = time.Now().UTC()
	old.Apply(h.boot, restart.StartFailed{At: old.Exited, Why: err.Error()})
	h.keep(e, old)
}

// startsWithin is how long an order waits for a service manager to complete a start.
const startsWithin = time.Minute

// StartAgain implements workerapi.Services. A start that fails is no error: the status has the epoch, and the cause.
func (h *Host) StartAgain(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	e, err := h.known(name)
	if err != nil {
		return workload.Status{}, err
	}
	began := time.Now()
	if err := e.with(ctx, func() error { return h.startAgainLocked(ctx, e, epoch) }); err != nil {
		return workload.Status{}, err
	}
	h.giveBack(e)
	return h.awaitStart(ctx, e, nil, began), nil
}

func (h *Host) startAgainLocked(ctx context.Context, e *entry, epoch migration.Epoch) error {
	r := h.record(e)
	if err := mayStartAgain(r, epoch); err != nil || r.Epoch == epoch {
		return err
	}
	if r.Epoch = epoch; r.Alive() {
		return h.store.Put(r)
	}
	if r.Uncleared && r.Boot == h.boot {
		if err := h.clearAfter(ctx, r); err != nil {
			return err
		}
	}
	r.Migration, r.Role, r.Uncleared = "", "", false
	if r.Apply(h.boot, restart.StartOrdered{}) == restart.StartCommand {
		h.startCommand(ctx, e, r)
		return nil
	}
	return h.store.Put(r)
}

func mayStartAgain(r records.Record, epoch migration.Epoch) error {
	name := r.Spec.Name
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	switch {
	case r.State == workload.Fenced:
		return errs.New(errs.Conflict, "workload %s has a fenced tree on this host", name).WithNext("drover continue %s lets that go on", name)
	case !r.Listed():
		return errs.New(errs.NotFound, "workload %s is not on this host", name)
	case !r.Alive() && r.Service.Name == "" && !r.Spec.Traits().Sandboxed:
		return errs.New(errs.Refused, "workload %s was adopted, and no service manager of this host knows how to start it", name).
			WithNext("start its program by hand; then drover release %s, and adopt it again", name)
	}
	return r.MayChange("start")
}

// Restart implements workerapi.Services.
func (h *Host) Restart(ctx context.Context, name string, grace time.Duration) (workload.Status, error) {
	e, err := h.known(name)
	if err != nil {
		return workload.Status{}, err
	}
	was, began := h.record(e), time.Now()
	if was.Spec.Traits().Sandboxed {
		err = h.endForRestart(ctx, e, nil, grace)
	} else {
		err = e.with(ctx, func() error {
			if was = h.record(e); was.State == workload.Running && (was.Service.Name == "" || was.Service.Disarmed) {
				return errs.New(errs.Refused, "no service manager of this host has the tree of workload %s, or knows how to start it", name).
					WithNext("drover show %s says how it was adopted", name)
			}
			if err := mayRestart(was); err != nil {
				return err
			}
			return was.Service.Restart(ctx, grace)
		})
	}
	if err != nil {
		return workload.Status{}, err
	}
	return h.awaitStart(ctx, e, &was, began), nil
}

// endForRestart ends a command, and leaves it to awaitNext to start it again, with the spec next unless that is nil.
func (h *Host) endForRestart(ctx context.Context, e *entry, next *workload.Spec, grace time.Duration) error {
	return h.end(ctx, e, 0, grace, func(r *records.Record) error {
		r.Again, r.NextSpec = true, next
		following := r.Next(h.boot)
		if err := mayRestart(*r); err != nil {
			return err
		}
		if err := drivers.For(r.Spec).Lifecycle.CheckAgain(ctx, h.here, &following); err != nil {
			return err
		}
		return h.applySpec(ctx, r, following.Spec) // a limit that this host cannot set is refused now
	})
}

func mayRestart(r records.Record) error {
	if err := r.MayChange("restart"); err != nil || r.State == workload.Running {
		return err
	}
	return errs.New(errs.Conflict, "cannot restart workload %s: it is %s", r.Spec.Name, r.State).WithNext("drover show %s", r.Spec.Name)
}

// awaitStart returns a workload's status once it has a tree other than that of was, or none is coming any more, or one
// has failed since began.
func (h *Host) awaitStart(ctx context.Context, e *entry, was *records.Record, began time.Time) workload.Status {
	ctx, cancel := context.WithTimeout(ctx, startsWithin)
	defer cancel()
	for {
		r := h.record(e)
		old := was != nil && r.Alive() && r.Pid == was.Pid && r.Birth == was.Birth
		coming := r.State == workload.Starting || r.HasEnded() && (r.Again || r.End.Restarts() && !(r.End.Failed() && r.End.At.After(began)))
		if !old && !coming || !wait.Sleep(ctx, lookEvery/5) { // there is no event to wait for
			return h.afterGrace(ctx, e, h.status(e))
		}
	}
}
