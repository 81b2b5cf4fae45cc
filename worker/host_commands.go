package worker

import (
	"context"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
)

// Command implements workerapi.Calls.
func (a *Agent) Command(_ context.Context, order workerapi.CommandOrder) (workerapi.CommandState, error) {
	if order.Check {
		return workerapi.CommandState{}, a.takesCommands()
	}
	return a.hostCommands.Order(order)
}

// isShuttingDown asks systemd, also while the worker ends.
func isShuttingDown() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return supervisor.ShuttingDown(ctx)
}

func (a *Agent) takesCommands() error {
	if a.cfg.RefuseCommands {
		return errs.New(errs.Refused, "its worker has maintenance_commands: refuse").
			WithNext("leave %s out, or change its worker.yaml and restart its worker", a.cfg.Name)
	}
	return nil
}

// objectToCommand returns why no maintenance command may begin on this host, or nil. It checks the local trees,
// whatever the cluster's record says. Only a workload whose fallback is workload.Stay may go down with its host, and
// not while it migrates.
func (a *Agent) objectToCommand() error {
	here, err := a.Workloads(context.Background())
	if err != nil {
		return err
	}
	for _, w := range here {
		if w.Spec.Fallback == workload.Stay && w.Migration == "" && w.State != workload.HeldState {
			continue
		}
		if w.State != workload.Exited && w.State != workload.Lost && w.State != workload.Fenced {
			return errs.New(errs.Conflict, "service %s is %s there", w.Name, w.State)
		}
		if w.State == workload.Exited && w.End.Restarts() {
			return errs.New(errs.Conflict, "service %s is being started again there", w.Name)
		}
	}
	return a.takesCommands()
}
