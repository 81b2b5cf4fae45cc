package service

import (
	"context"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/internal/model/restart"
	"drover/worker/driver/supervisor"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/restore"
	"drover/worker/tree/cgroup"
)

// shuttingDown is replaced by tests.
var shuttingDown = supervisor.ShuttingDown

// noteEnd notes in r that its tree has exited, and why. Call it before the tree's cgroup and keeper are removed.
// inRollback is restart.TreeEnded.InRollback.
func (svc *Service) noteEnd(ctx context.Context, r *records.Record, s keeper.State, inRollback bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout) // a shutdown ends the worker and the tree at once
	defer cancel()
	r.Exited = s.At
	if s.At.IsZero() {
		r.Exited = time.Now().UTC()
	}
	event := restart.TreeEnded{
		At: r.Exited, Ran: r.Exited.Sub(r.Started), Exit: restart.Exit{Known: s.Known, Code: s.Code, Signal: s.Signal},
		Migrated: r.Migration != "", InRollback: inRollback,
		OutOfMemory: s.Signal == int(syscall.SIGKILL) && cgroup.Group(r.Place.Cgroup).OutOfMemory(),
	}
	if _, err := restore.FillerOf(svc.host.here, r.Spec.Name).Filling(); err != nil && errs.KindOf(err) == errs.Failed {
		event.FillFailure = err.Error()
	}
	for {
		switch r.Apply(svc.host.boot, event) {
		case restart.AskShutdown:
			event.ShuttingDown = restart.Is(shuttingDown(ctx))
		case restart.AskEnabled:
			now, _ := r.Service.Now(ctx) // the next boot asks again
			event.Enabled = restart.Is(now.Boots || svc.host.projects.Boots(ctx, *r))
		case restart.ExpirePin:
			event.PinExpired = restart.Is(r.Service.EndBoot() == nil)
		case restart.AskManager:
			var status *restart.ManagerStatus
			if now, err := statusAfterExit(ctx, *r); err == nil {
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
