package workloads

import (
	"cmp"
	"context"
	"slices"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/internal/keeper"
	"drover/worker/internal/snapshot"
	"drover/worker/internal/state/records"
	"drover/worker/internal/supervisor"
	"drover/worker/internal/tree/cgroup"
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
	end := ownEnd(r.Exited, exitOf(*r))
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
		if !end.Failed() && !end.Restarting {
			if with := r.Service.StoppedWith(ctx, r.Exited); with != "" {
				end = workload.End{Cause: workload.Crashed, At: end.At, Detail: "systemd has stopped it with " + with}
			}
		}
	case r.Signal == int(syscall.SIGKILL) && cgroup.Group(r.Place.Cgroup).OutOfMemory():
		end.Detail = "out of memory"
	}
	if r.StopPending && r.Stopping == "" && r.State == workload.Exited {
		end = lateStop(r, end)
	}
	if r.End, r.StopPending = &end, false; r.Service.Name == "" && r.Armed(h.boot) {
		if end.Restarting, r.Delay = true, workload.NextDelay(r.Delay, r.Exited.Sub(r.Started)); r.Again {
			r.Delay = 0
		}
	}
	if r.Service.Name != "" && r.Stopping == "" && !r.Service.Arrives && r.Spec.Address != "" { // the next tree may bind to it
		r.AddressKept = h.boot
	}
}

// exitOf returns how the root of r's tree has ended.
func exitOf(r records.Record) supervisor.Exit {
	return supervisor.Exit{Known: r.ExitKnown, Code: r.ExitCode, Signal: r.Signal}
}

// ownEnd returns the end of a tree that drover did not end. It has finished only if that is known.
func ownEnd(at time.Time, exit supervisor.Exit) workload.End {
	if !exit.Known {
		return workload.End{Cause: workload.Crashed, At: at, Detail: exit.String()}
	}
	return workload.OwnEnd(at, exit.Code, exit.Signal)
}

// lateStop has another tree follow one that has stopped only after its cold move was rolled back, and returns its end.
func lateStop(r *records.Record, end workload.End) workload.End {
	if !end.Failed() || exitOf(*r).Ordinary(syscall.SIGTERM) {
		end = workload.End{Cause: workload.Restarted, At: end.At}
	}
	if end.Restarting = true; r.Service.Name == "" {
		r.Stopping, r.Again = records.ByOrder, true
	} else {
		r.StartDue = true
	}
	return end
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
	if exit := exitOf(r); exit.Known && !exit.Ordinary(syscall.SIGTERM) {
		end.Detail = exit.String()
	}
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
	end.Restarting = end.Restarting || r.Spec.Fallback == workload.Stay
	if !r.Service.Pinned || r.Service.EndBoot() == nil {
		r.State = workload.Lost
	}
	return end
}

// serviceEnd corrects own, the end that the exit status suggests, by what the service's manager says just after it.
func serviceEnd(r records.Record, now supervisor.Now, own workload.End) workload.End {
	exit := exitOf(r)
	again := now.Began.After(r.Exited) || now.Main != 0 // what it says of an exit is of a later tree
	if !exit.Known && !again && now.Exit.Known {
		exit, own = now.Exit, ownEnd(own.At, now.Exit)
	}
	asked := exit.Signal == int(syscall.SIGTERM) || exit.Signal == int(syscall.SIGINT) || exit.Code == 128+int(syscall.SIGTERM)
	coming := now.Up || now.Coming
	mayBeAsked := asked || own.Cause == workload.Finished || !exit.Known
	switch {
	case now.Failure == "watchdog", now.Failure == "oom-kill":
		own.Cause, own.Detail = workload.Crashed, now.Failure
	case now.Ordered && coming, coming && !now.Automatic && mayBeAsked && (now.Up || !now.Restarts(exit)):
		if own = (workload.End{Cause: workload.Restarted, At: own.At}); exit.Signal == int(syscall.SIGKILL) {
			own.Detail = exit.String()
		}
	case now.Failure == "timeout" && !again:
		own.Cause, own.Detail = workload.Crashed, "its stop has timed out"
	case !again && now.Failure != "" && own.Cause == workload.Finished:
		own.Cause, own.Detail = workload.Crashed, "its stop has failed: "+now.Failure
	case now.Ordered && (exit.Signal == int(syscall.SIGKILL) || now.Failure != "" && !asked): // its stop was not clean
	case now.Ordered, asked && now.Failure == "" && !coming:
		own = workload.End{Cause: workload.StoppedBy, At: own.At, By: r.Service.Manager}
	}
	own.Restarting = restarts(r, now, own)
	return own
}

// restarts reports whether a service's manager is about to have another tree.
func restarts(r records.Record, now supervisor.Now, end workload.End) bool {
	exit := exitOf(r)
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
