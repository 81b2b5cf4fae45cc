package startup

import (
	"context"
	"slices"
	"syscall"

	"drover/internal/model/workload"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/supervisor"
)

// updateDropIns brings the drop-ins of earlier releases up to date. Call it before any service is changed.
func (rc *Reconciler) updateDropIns(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, resources.EndTime)
	defer cancel()
	if err := supervisor.UpdateDropIns(ctx); err != nil { // the guard goes on with those that a record knows
		rc.Log.Warn("cannot bring the drop-ins of an earlier release up to date", "error", err)
	}
}

// upgrade converts a record of an earlier release.
func (rc *Reconciler) upgrade(ctx context.Context, r records.Record) error {
	if r.Restoring != nil {
		rc.upgradeEnded(&r.Restoring.Before)
	}
	rc.upgradeEnded(&r)
	rc.Here.Store.Change(r.Spec.Name, func(is *records.Record) { *is = r })
	if r.Format >= records.Format {
		return nil
	}
	rc.findService(ctx, &r)
	if err := rc.Here.Asides.AdoptEarlier(&r); err != nil {
		rc.Log.Error("a volume that an earlier release has left could not be put in its place", "workload", r.Spec.Name, "error", err)
		rc.Here.Store.Change(r.Spec.Name, func(is *records.Record) { *is = r }) // the next worker tries again
		return nil
	}
	return rc.Here.Store.Put(r)
}

// upgradeEnded completes the record of a workload that has ended under an earlier release. If another workload has
// adopted its service since, the record loses the service.
func (rc *Reconciler) upgradeEnded(r *records.Record) {
	if !r.HasEnded() || r.End != nil {
		return
	}
	r.End = earlierEnd(*r)
	if slices.ContainsFunc(rc.Here.Store.Others(r.Spec.Name), func(o records.Record) bool {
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

// findService finds the service of a tree that an earlier release has adopted.
func (rc *Reconciler) findService(ctx context.Context, r *records.Record) {
	if !r.Spec.Traits().Restarts || !r.Alive() || r.Boot != rc.Registry.Boot {
		return
	}
	watch, err := supervisor.Of(ctx, r.Pid)
	if err != nil {
		rc.Log.Warn("cannot determine an adopted tree's service manager", "workload", r.Spec.Name, "error", err)
	}
	r.Service.Service = watch.Service
}
