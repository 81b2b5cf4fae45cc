package workloads

import (
	"cmp"
	"context"
	"slices"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/internal/model/restart"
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

// ended notes in r that its tree has exited, and why. Call it before the tree's cgroup and keeper are removed. inRollback
// is restart.TreeEnded.InRollback.
func (h *Host) ended(ctx context.Context, r *records.Record, s keeper.State, inRollback bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askWithin) // a shutdown ends the worker and the tree at once
	defer cancel()
	if r.Exited = s.At; s.At.IsZero() {
		r.Exited = time.Now().UTC()
	}
	event := restart.TreeEnded{
		At: r.Exited, Ran: r.Exited.Sub(r.Started), Exit: restart.Exit{Known: s.Known, Code: s.Code, Signal: s.Signal},
		Migrated: r.Migration != "", InRollback: inRollback,
		OutOfMemory: s.Signal == int(syscall.SIGKILL) && cgroup.Group(r.Place.Cgroup).OutOfMemory(),
	}
	if _, err := snapshot.FillerOf(h.here, r.Spec.Name).Filling(); err != nil && errs.KindOf(err) == errs.Failed {
		event.FillFailure = err.Error()
	}
	for {
		switch r.Apply(h.boot, event) {
		case restart.AskShutdown:
			event.ShuttingDown = restart.Is(shuttingDown(ctx))
		case restart.AskEnabled:
			now, _ := r.Service.Now(ctx) // the next boot asks again
			event.Enabled = restart.Is(now.Boots)
		case restart.ExpirePin:
			event.PinExpired = restart.Is(r.Service.EndBoot() == nil)
		case restart.AskManager:
			var status *restart.ManagerStatus
			if now, err := noticed(ctx, *r); err == nil {
				status = managerStatus(now)
			}
			event.Manager = restart.Is(status)
		case restart.AskDependencies:
			event.StoppedWith = restart.Is(r.Service.StoppedWith(ctx, r.Exited))
		default:
			return
		}
	}
}

// managerStatus translates a service manager's answer for package restart.
func managerStatus(now supervisor.Now) *restart.ManagerStatus {
	return &restart.ManagerStatus{
		Policy: restart.ManagerPolicy(now.Restart), Exit: now.Exit, Failure: now.Failure, Began: now.Began,
		Up: now.Up, HasProcess: now.Main != 0, Starting: now.Coming, Undecided: now.Settling,
		StopOrdered: now.Ordered, AutoRestarted: now.Automatic,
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
