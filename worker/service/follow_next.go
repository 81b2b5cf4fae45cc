package service

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"drover/internal/errs"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// A workload outlasts its trees. While this host may start another (records.Record.Armed), a goroutine waits for it: it
// finds the one that the service manager starts, or starts one by the restart policy. The epoch stays.

const (
	// pollEvery is how often an ended workload is checked. Its manager is asked that often only if there is a sign of
	// a start, and otherwise every askEvery.
	pollEvery = 100 * time.Millisecond
	askEvery  = 10 * time.Second
)

// awaitNext waits in the background for the next tree of e, if the last one has ended. Call it after each change that
// may allow a start. At most one task runs for a workload; a call makes that task check once more before it ends.
func (svc *Service) awaitNext() {
	wakeups := &svc.wakeups
	if !svc.Record().HasEnded() || svc.host.here.Drill || wakeups.Add(1) > 1 {
		return
	}
	ctx := svc.host.ctx
	svc.host.inBackground(func() {
		for w := (&waiter{svc: svc}); ; {
			calls := wakeups.Load()
			if w.poll(ctx) && wait.Sleep(ctx, w.pause()) { // managers send no event for a unit that they have unloaded
				continue
			}
			if wakeups.CompareAndSwap(calls, 0) {
				return
			}
		}
	})
}

// waiter waits for one workload's next tree.
type waiter struct {
	svc       *Service
	asked     time.Time
	now       supervisor.Now // what the service manager answered at the time asked
	addressed time.Time      // when the host got the address for a start that is due, until that start is ordered
	dueSince  time.Time      // when it began to wait for the addresses of other services
	populated bool           // the service's cgroup had processes at the last poll
	fails     string         // why the last poll has failed
}

// pause returns the time until the next poll. It is longer after a failure, and for containers: asking podman takes a
// tenth of a second.
func (w *waiter) pause() time.Duration {
	if w.fails != "" || w.svc.Record().Spec.IsContainer() { // asking its manager is costly
		return 5 * pollEvery
	}
	return pollEvery
}

// poll takes the workload one step towards its next tree, and reports whether to poll again.
func (w *waiter) poll(ctx context.Context) (again bool) {
	fo := w.svc.host
	svc := w.svc
	err := svc.withLock(ctx, func() (err error) {
		if again, err = true, svc.handleBootLocked(ctx); err != nil {
			return err
		}
		r := svc.Record()
		tick := restart.Tick{Now: time.Now()}
		do := r.Apply(fo.boot, tick)
		if do == restart.AskLease {
			tick.Leased = restart.Is(fo.cfg.Leased(svc.Name))
			do = r.Apply(fo.boot, tick)
		}
		switch do {
		case restart.Nothing:
			again = false
		case restart.PollManager:
			return w.pollManager(ctx, r)
		case restart.StartCommand:
			svc.startCommandLocked(ctx, r)
		}
		return nil
	})
	was := w.fails
	w.fails = ""
	if err != nil && ctx.Err() == nil {
		w.fails = "it cannot be followed through its restart: " + err.Error()
		if w.fails != was {
			fo.log.Error("cannot follow a workload's next tree; retrying", "workload", svc.Name, "error", err)
		}
	}
	if w.fails != was {
		svc.setTrouble(w.fails)
	}
	return again
}

// handleBootLocked decides, once in each boot, whether an ended workload starts again; see restart.HostBooted.
func (svc *Service) handleBootLocked(ctx context.Context) error {
	r := svc.Record()
	if !r.RestartState(svc.host.boot).AwaitsBootDecision() {
		return nil
	}
	boots := false
	if r.Service.Name != "" {
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		now, err := r.Service.Now(asking)
		if err != nil {
			return err
		}
		if now, err = svc.pinReplacement(ctx, &r, now); err != nil {
			return err
		}
		asking, cancel = context.WithTimeout(ctx, askTimeout)
		defer cancel()
		boots = svc.host.projects.AfterBoot(asking, &r) || now.Boots || r.Service.Disarmed && r.Service.Boots
	}
	r.Apply(svc.host.boot, restart.HostBooted{Now: time.Now().UTC(), Enabled: boots})
	svc.keepLocked(r)
	return nil
}

// pollManager follows the tree that a service's manager has started, or notes whether one is coming.
func (w *waiter) pollManager(ctx context.Context, r records.Record) (err error) {
	fo := w.svc.host
	svc := w.svc
	runs := fo.projects.Runs(ctx, r)
	if w.awaitsAddresses(r) || !w.signOfStart(r) && !runs {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if w.now, err = r.Service.Now(asking); err != nil {
		return err
	}
	w.asked = time.Now()
	event := restart.ManagerPolled{Now: w.asked, Manager: *managerStatus(w.now), AddressTakenAt: w.addressed, MayBeRecreated: r.Spec.IsContainer()}
	event.Manager.Up = event.Manager.Up || runs // compose has created it anew
	for {
		switch r.Apply(fo.boot, event) {
		case restart.TakeAddress:
			if err := fo.takeAddress(ctx, r.Spec); err != nil {
				return err
			}
			r.AddressKept = fo.boot
			svc.keepLocked(r)
			if r.StartDue {
				w.addressed = time.Now()
				return nil // the manager's answer is out of date by now
			}
		case restart.AttachTree:
			if err := svc.attachNext(ctx, r); err == nil || errs.KindOf(err) != errs.NotFound {
				return err
			}
			event.NoTree = true
			event.Now = time.Now()
		case restart.StartService:
			w.addressed = time.Time{}
			var failed *restart.StartFailed
			if handled, err := w.start(ctx, r); handled {
				return err
			} else if err != nil {
				failed = &restart.StartFailed{At: time.Now().UTC(), Why: err.Error()}
			}
			event.Start = restart.Is(failed)
		case restart.Save:
			svc.keepLocked(r)
			return nil
		default:
			return nil
		}
	}
}

// awaitsAddresses reports whether a start that is due has to wait for the addresses that other services get after a boot.
// A member of a set may bind the address of another.
func (w *waiter) awaitsAddresses(r records.Record) bool {
	const within = 15 * time.Second
	if !r.StartDue || r.Spec.Address != "" {
		w.dueSince = time.Time{}
		return false
	}
	boot := w.svc.host.boot
	isAwaited := false
	for _, other := range w.svc.host.here.Store.Others(r.Spec.Name) {
		if other.Spec.Address != "" && other.Spec.Kind == workload.Adopt && other.Listed() {
			w.addressed = time.Now()
			isAwaited = isAwaited || other.AddressKept != boot && (other.StartDue || other.RestartState(boot).AwaitsBootDecision())
		}
	}
	w.dueSince = cmp.Or(w.dueSince, time.Now())
	return isAwaited && time.Since(w.dueSince) < within
}

// start has r's manager start its service. handled says that there is nothing to record: it has to wait for another
// service, or its new tree is followed already.
func (w *waiter) start(ctx context.Context, r records.Record) (handled bool, err error) {
	if w.svc.startsLater(ctx, r) {
		return true, nil
	}
	if err := resources.CheckData(r); err != nil {
		return false, err
	}
	if r.ProjectName() == "" {
		return false, r.Service.Start(ctx)
	}
	if waits, err := w.svc.host.projects.Start(ctx, r); waits || err != nil {
		return waits, err
	}
	if err := w.svc.attachNext(ctx, r); err == nil || errs.KindOf(err) != errs.NotFound {
		return true, err
	}
	return false, nil
}

// signOfStart reports whether the service may be starting, so that it is worth asking its manager now.
func (w *waiter) signOfStart(r records.Record) bool {
	group := r.Place.Cgroup
	if w.now.Cgroup != "" {
		group = filepath.Join(w.svc.host.here.Mount, w.now.Cgroup)
	}
	was := w.populated
	since := time.Since(w.asked)
	w.populated = cgroup.Group(group).Populated() // it stays so if the last tree has left processes behind
	return r.StartDue || r.End.Restarts() || w.now.Settling || w.fails != "" || since > askEvery || w.populated && (!was || since > time.Second)
}

// attachNext puts the tree that a service's manager has started under a keeper. It fails with errs.NotFound if there is
// none. The record names the tree only afterwards, so that no clean-up after a crash can kill it.
func (svc *Service) attachNext(ctx context.Context, old records.Record) error {
	if err := svc.host.here.Keeper(svc.Name).End(ctx); err != nil { // the last worker may have died after starting one
		return err
	}
	var u resources.Undo
	defer u.Run(ctx, svc.host.log)
	r := old.Next(svc.host.boot)
	last := *old.End
	r.Last = &last
	if last.Cause == workload.StoppedBy && last.By != "" && time.Since(last.At) < askEvery {
		last.Cause = workload.Restarted
		last.By = "" // podman's restart is a stop and a start
	}
	r.Place.Foreign = old.Place.Foreign
	if err := svc.host.driver(r.Spec).Lifecycle.Again(ctx, svc.host.here, &r, &u); err != nil {
		return err
	}
	u.Keep()
	r.Started = time.Now().UTC()
	r.Began = time.Time{}
	svc.keepLocked(r)
	svc.follow()
	svc.host.log.Info("a service has another tree", "workload", svc.Name, "pid", r.Pid)
	return nil
}

// startCommandLocked starts the next tree of a workload that drover runs. A failure counts as a crash of that tree.
func (svc *Service) startCommandLocked(ctx context.Context, old records.Record) {
	r := old.Next(svc.host.boot)
	r.Restoring = &records.Restoring{Before: old} // a worker that dies now must not forget the workload
	err := svc.replaceTreeLocked(ctx, old, r, func(ctx context.Context, r *records.Record, u *resources.Undo) error {
		defer func() { r.Restoring = nil }()
		return svc.host.driver(r.Spec).Lifecycle.Again(ctx, svc.host.here, r, u)
	})
	if err == nil {
		svc.host.log.Info("workload started again", "workload", svc.Name, "pid", svc.Record().Pid)
		return
	}
	svc.host.log.Error("a workload could not be started again", "workload", svc.Name, "error", err)
	old.Exited = time.Now().UTC()
	old.Apply(svc.host.boot, restart.StartFailed{At: old.Exited, Why: err.Error()})
	svc.keepLocked(old)
}
