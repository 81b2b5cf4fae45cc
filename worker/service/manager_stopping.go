package service

import (
	"context"
	"errors"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
)

// A rearmed unit has its SIGKILL again, and a new run ends by killing all that its cgroup has. So a unit that drover has
// told to stop stays disarmed until systemd is done, and until no process that may be saving is left.

var (
	// errStopping says that systemd has not finished a stop yet.
	errStopping = errors.New("systemd is still stopping it")
	// errProcessesLeft marks the error for a unit whose root has ended, while others that were told to stop have not.
	errProcessesLeft = errors.New("they are left running")
)

// finishStopLocked takes a stop that drover has ordered one step further. It returns nil once that is over, and otherwise
// mostly errStopping or errProcessesLeft. The caller holds the workload's lock.
func (svc *Service) finishStopLocked(ctx context.Context, r records.Record) error {
	if !r.Listed() || !r.Service.Disarmed || r.Boot != svc.host.boot {
		return nil
	}
	if !r.Service.IsUnit() && r.HasEnded() && r.StartDue { // docker ignores the start of a container that it thinks is running
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		_, _ = statusAfterExit(asking, r) // otherwise that start fails, and says so
	}
	if !r.Service.IsDisarmedForStop() && !(r.HasEnded() && r.StartDue && r.Service.IsDisarmedCold()) {
		return nil
	}
	st, err := r.Service.Stopping(ctx)
	switch {
	case err != nil:
		return err
	case r.Alive() && (!st.Underway || st.Limit == 0): // without a timeout, systemd never kills it
		return nil
	case st.Underway:
		return errStopping
	case !st.Down && r.Service.IsDisarmedForStop():
		_ = r.Service.OrderStop(ctx) // a unit that refuses it goes down once systemd has noticed the exit
		return errStopping
	}
	group := cgroup.Group(r.Place.Cgroup)
	switch {
	case !st.Down || r.Place.Cgroup == "" || !group.Populated() || st.Rest == supervisor.RestStays:
		return nil
	case st.Rest == supervisor.RestIsKilled:
		return group.Kill(ctx)
	}
	return errs.New(errs.Failed, "processes of service %s have not ended, perhaps because they cannot save their data: %w", r.Spec.Name, errProcessesLeft).
		WithNext("%s; fix the cause and end them, or give up what they have not saved: drover stop %s --signal 9", r.Spec.WhereOutputIs("its host"), r.Spec.Name)
}

// Units that are restarted together keep to their After=: each stops before, and starts after, those that it names.
// systemd cannot see to that, because it gets the stop and the start as separate orders.

// stopsLater reports whether a unit that starts after r's has yet to end for a restart.
func (svc *Service) stopsLater(ctx context.Context, r records.Record) bool {
	return r.Again && slices.ContainsFunc(svc.host.here.Store.Others(r.Spec.Name), func(other records.Record) bool {
		return other.Alive() && other.Again && startsAfter(ctx, other, r)
	})
}

// startsLater reports whether r's unit is being restarted, and one that starts before it has yet to be started again.
func (svc *Service) startsLater(ctx context.Context, r records.Record) bool {
	restarts := func(r records.Record) bool { return r.HasEnded() && r.StartDue && r.End.Cause == workload.Restarted }
	return restarts(r) && slices.ContainsFunc(svc.host.here.Store.Others(r.Spec.Name), func(other records.Record) bool {
		return (other.Alive() && other.Again || restarts(other)) && startsAfter(ctx, r, other)
	})
}

// startsAfter reports whether systemd starts a's unit after b's. Units in a cycle have no order.
func startsAfter(ctx context.Context, a, b records.Record) bool {
	names := func(a, b records.Record) bool {
		before, _ := supervisor.Systemd(a.Service.UnitName()).StartsAfter(ctx) // without an answer, nothing waits
		return slices.Contains(before, b.Service.UnitName())
	}
	return a.Service.IsUnit() && b.Service.IsUnit() && names(a, b) && !names(b, a)
}
