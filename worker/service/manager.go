package service

import (
	"cmp"
	"context"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
)

// askTimeout bounds a question to a service manager.
const askTimeout = 5 * time.Second

// noticedWithin is how long docker may take to notice an exit. It never notices one that the container's shim has missed.
const noticedWithin = 3 * time.Second

// statusAfterExit returns what the manager says of r's service, once the manager has noticed the exit of r's tree.
func statusAfterExit(ctx context.Context, r records.Record) (supervisor.Now, error) {
	for begun := time.Now(); ; {
		now, err := r.Service.Now(ctx)
		lags := now.Main == r.Pid || now.Ending && time.Since(begun) < noticedWithin
		if err != nil || !lags || !wait.Sleep(ctx, 10*time.Millisecond) { // there is no event to wait for
			return now, cmp.Or(err, ctx.Err())
		}
	}
}

// checkNotRunning fails if the manager of r's service runs it or is starting it.
func checkNotRunning(ctx context.Context, r records.Record) error {
	if r.Service.Name == "" {
		return nil
	}
	runs, err := r.Service.Runs(ctx)
	if err != nil || !runs {
		return err
	}
	stop := "systemctl stop " + r.Service.Name
	if r.HasEnded() {
		stop = "drover stop " + r.Spec.Name
	}
	return errs.New(errs.Conflict, "%s runs on this host, or is being started: a restored copy of service %s would be a second one", r.Service, r.Spec.Name).
		WithNext("stop it with `%s`, and repeat the command", stop)
}
