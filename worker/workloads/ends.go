package workloads

import (
	"cmp"
	"context"
	"slices"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/internal/workload"
	"drover/worker/internal/driver/supervisor"
	"drover/worker/internal/snapshot"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/records"
	"drover/worker/keeper"
)

// askWithin bounds a question to a service manager.
const askWithin = 5 * time.Second

// shuttingDown is replaced by tests.
var shuttingDown = supervisor.ShuttingDown

// ended notes in r that its tree has exited, and why. Call it before the tree's cgroup and keeper are removed.
func (h *Host) ended(ctx context.Context, r *records.Record, s keeper.State) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askWithin) // a shutdown ends the worker and the tree at once
	defer cancel()
	r.Ended(s)
	end := workload.OwnEnd(r.Exited, r.ExitCode, r.Signal)
	_, unfilled := snapshot.FillerOf(h.here, r.Spec.Name).Filling()
	switch {
	case r.Stopping != "":
		end = stopped(*r)
	case shuttingDown(ctx):
		end = h.wentDown(ctx, r)
	case unfilled != nil && errs.KindOf(unfilled) == errs.Failed && r.Signal == int(syscall.SIGKILL):
		if end.Cause, end.Detail = workload.Killed, unfilled.Error(); r.Migration == "" && (r.Service.Name == "" || !r.Service.Pinned || r.Service.EndBoot() == nil) {
			r.State = workload.Lost // its recovery has failed, and another one must follow instead of a restart
		}
	case r.Service.Name != "":
		if now, err := noticed(ctx, *r); err == nil { // else awaitNext asks again
			end = serviceEnd(*r, now, end)
		}
	case r.Signal == int(syscall.SIGKILL) && cgroup.Group(r.Place.Cgroup).OutOfMemory():
		end.Detail = "out of memory"
	}
	if r.End = &end; r.Service.Name == "" && r.Armed(h.boot) {
		if end.Restarting, r.Delay = true, workload.NextDelay(r.Delay, r.Exited.Sub(r.Started)); r.Again {
			r.Delay = 0
		}
	}
	if r.Service.Name != "" && r.Stopping == "" && !r.Service.Arrives && r.Spec.Address != "" { // the next tree may bind to it
		r.AddressKept = h.boot
	}
}

// noticed asks a service's manager, once that has noticed the exit of r's tree.
func noticed(ctx context.Context, r records.Record) (supervisor.Now, error) {
	for {
		now, err := r.Service.Now(ctx)
		if err != nil || now.Main != r.Pid || !wait.Sleep(ctx, 10*time.Millisecond) { // there is no event to wait for
			return now, cmp.Or(err, ctx.Err())
		}
	}
}

// stopped returns the end of a tree that drover has ended on purpose.
func stopped(r records.Record) workload.End {
	end := workload.End{Cause: workload.StoppedBy, At: r.Exited}
	if r.Again {
		end.Cause = workload.Restarted
	} else if r.Stopping == records.ByCheckpoint {
		end.Detail = "after a checkpoint"
	}
	return end
}

// wentDown marks r as lost in the shutdown of its host. A protected service cannot start again in this boot either,
// because it may be recovered elsewhere from now on.
func (h *Host) wentDown(ctx context.Context, r *records.Record) workload.End {
	end := workload.End{Cause: workload.HostDown, At: r.Exited, Restarting: r.Spec.Restart.After(workload.HostDown)}
	if r.Service.Name != "" {
		now, _ := r.Service.Now(ctx) // the next boot asks again
		end.Restarting = now.Boots
	}
	if !r.Service.Pinned || r.Service.EndBoot() == nil {
		r.State = workload.Lost
	}
	return end
}

// serviceEnd corrects own, the end that the exit status suggests, by what the service's manager says just after it.
func serviceEnd(r records.Record, now supervisor.Now, own workload.End) workload.End {
	exit := supervisor.Exit{Known: r.ExitKnown, Code: r.ExitCode, Signal: r.Signal}
	again := now.Began.After(r.Exited) || now.Main != 0 // what it says of an exit is of a later tree
	if !exit.Known && !again && now.Exit.Known {
		exit, own = now.Exit, workload.OwnEnd(own.At, now.Exit.Code, now.Exit.Signal)
	}
	asked := exit.Signal == int(syscall.SIGTERM) || exit.Signal == int(syscall.SIGINT) || exit.Code == 128+int(syscall.SIGTERM)
	coming := now.Up || now.Coming
	switch {
	case now.Failure == "watchdog", now.Failure == "oom-kill":
		own.Cause, own.Detail = workload.Crashed, now.Failure
	case now.Ordered && coming, coming && !now.Automatic && (asked || own.Cause == workload.Finished) && (now.Up || !now.Restarts(exit)):
		own = workload.End{Cause: workload.Restarted, At: own.At}
	case now.Ordered, asked && now.Failure == "" && !coming:
		own = workload.End{Cause: workload.StoppedBy, At: own.At, By: r.Service.Manager}
	case !exit.Known && (now.Failure != "" || again && now.Automatic):
		own.Cause = workload.Crashed
	}
	own.Restarting = restarts(r, now, own)
	return own
}

// restarts reports whether a service's manager is about to have another tree.
func restarts(r records.Record, now supervisor.Now, end workload.End) bool {
	exit := supervisor.Exit{Known: r.ExitKnown, Code: r.ExitCode, Signal: r.Signal}
	if !exit.Known {
		exit = now.Exit
	}
	return r.StartDue || now.Up || now.Coming || now.Settling && !now.Ordered && end.Cause != workload.StoppedBy && now.Restarts(exit)
}

// asService completes the record of a workload that has ended under an earlier release. If its service has been adopted
// again since, that is the other workload's.
func (h *Host) asService(r *records.Record) {
	if !r.HasEnded() || r.End != nil {
		return
	}
	r.End = earlierEnd(*r)
	if slices.ContainsFunc(h.store.Others(r.Spec.Name), func(o records.Record) bool {
		return o.Service.Service == r.Service.Service && o.Started.After(r.Started)
	}) {
		r.LeaveCgroup()
		r.Service = records.Service{}
	}
}

// earlierEnd gives a cause to an end that an earlier release has recorded.
func earlierEnd(r records.Record) *workload.End {
	end := workload.OwnEnd(r.Exited, r.ExitCode, r.Signal)
	switch signal := syscall.Signal(r.Signal); {
	case r.State == workload.Lost:
		end = workload.End{Cause: workload.HostDown, At: r.Started}
	case r.Service.Ends, signal == syscall.SIGTERM, signal == syscall.SIGKILL, r.ExitCode == 128+int(syscall.SIGTERM):
		end = workload.End{Cause: workload.StoppedBy, At: r.Exited}
	}
	return &end
}

// keep makes r the workload's record even if it cannot be saved, and retries that in the background. It is for facts
// that the next worker would find out again, such as an exit. The caller holds e's turn.
func (h *Host) keep(e *entry, r records.Record) {
	err := h.store.Put(r)
	if err == nil {
		return
	}
	h.store.Change(e.name, func(is *records.Record) { *is = r })
	if e.unsaved.Swap(true) {
		return
	}
	h.log.Error("a workload's state could not be saved; retrying", "workload", e.name, "error", err)
	h.tasks.Go(func() {
		for e.unsaved.Load() && wait.Sleep(h.ctx, undoAgain) { // there is no event to wait for
			_ = e.with(h.ctx, func() error {
				e.unsaved.Store(h.store.Put(h.record(e)) != nil)
				return nil
			})
		}
	})
}
