package orders

import (
	"cmp"
	"context"
	"math"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/internal/state/records"
	"drover/worker/internal/supervisor"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/workloads/follow"
	"drover/worker/internal/workloads/registry"
	"drover/worker/internal/workloads/signals"
)

const (
	defaultGrace = 10 * time.Second // also that of docker and podman
	unitGrace    = 90 * time.Second // systemd's default
	forever      = time.Duration(math.MaxInt64)
	askEvery     = 100 * time.Millisecond
)

// stopMethod says how a tree is ended. The zero value leaves that to the settings of its unit or container.
type stopMethod struct {
	signal    unix.Signal
	grace     time.Duration // until SIGKILL
	bySystemd bool          // signal and grace apply only if systemd refuses the order
}

// methodLocked completes the method that an order has asked for.
func (ex *Executor) methodLocked(ctx context.Context, e *registry.Entry, asked stopMethod) (stopMethod, error) {
	r := e.Record()
	plain := stopMethod{signal: cmp.Or(asked.signal, unix.SIGTERM), grace: cmp.Or(asked.grace, defaultGrace)}
	if r.State != workload.Running {
		return stopMethod{signal: plain.signal}, nil
	}
	if asked != (stopMethod{}) || r.Service.Name == "" || cgroup.Group(r.Place.Cgroup).Frozen() {
		return plain, nil
	}
	settings, err := r.Service.Stopping(ctx)
	if err != nil && errs.KindOf(err) == errs.NotFound {
		return plain, nil
	}
	own := ownMethod(r.Service.Service, settings)
	if err != nil || !r.Service.IsPlainUnit() {
		return own, err
	}
	if !e.Filling.Load() { // systemd may be yet to take over a tree that has just arrived
		_ = ex.Services.RearmLocked(ctx, e) // if it does not, the tree gets the unit's signal
	}
	own.bySystemd, err = r.Service.Owns(ctx, r.Pid)
	return own, err
}

// ownMethod returns the signal and the time that a service's manager would give it.
func ownMethod(s supervisor.Service, settings supervisor.Stopping) stopMethod {
	m := stopMethod{signal: settings.Signal, grace: cmp.Or(settings.Limit, defaultGrace)}
	switch {
	case s.IsPlainUnit():
		m.grace = cmp.Or(settings.Limit, unitGrace)
	case settings.Limit < 0: // --stop-timeout -1
		m.grace = forever
	}
	return m
}

// awaitSystemd waits until systemd has stopped the unit of the record was, and then disarms it fully. It kills nothing
// that systemd has spared.
func (ex *Executor) awaitSystemd(ctx context.Context, e *registry.Entry, was records.Record, exit <-chan struct{}) error {
	wait.Until(ctx, askEvery, func() bool {
		over, err := was.Service.StopIsOver(ctx)
		return over || err != nil && !signals.RootLives(was) // systemd does not answer while it restarts
	})
	ended := follow.ClosedWithin(ctx, exit, defaultGrace)
	if ctx.Err() != nil {
		return stopInterrupted(e.Name)
	}
	err := e.WithLock(ctx, func() error {
		if r := e.Record(); r.Birth == was.Birth && r.Service.Disarmed && r.Service.Ends {
			return r.Service.Disarm(ctx)
		}
		return nil
	})
	if err != nil { // the drop-in that it has prevents starts too
		ex.Log.Warn("a stopped unit keeps its stop commands", "workload", e.Name, "error", err)
	}
	if !ended && signals.RootLives(was) {
		return errs.New(errs.Timeout, "service %s still runs after the stop of %s, which has not killed it", e.Name, was.Service).
			WithNext("see `drover logs %[1]s`; if it has nothing left to save, drover stop %[1]s --signal 9", e.Name)
	}
	return nil
}

func stopInterrupted(name string) error {
	return errs.New(errs.Unavailable, "the worker is shutting down, and service %s has not ended yet", name).
		WithNext("repeat the command when the worker is back")
}
