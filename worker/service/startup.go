package service

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/resources"
)

// The code in startup*.go brings the records of a host's workloads up to date when a worker starts. While no worker ran, trees
// may have ended, the host may have booted and drover may have been upgraded; and the last worker may have died in the
// middle of a change. Start with Reconciler.Run; migrate.go converts what earlier releases have stored.

// Reconciler compares the stored records with what is on the host.
type Reconciler struct {
	Here     *resources.Host
	Log      *slog.Logger
	Registry *Registry
	Services *managerController
	Follower *Follower
	Dumper   *Dumper
	Orders   *Executor

	// MayHaveRun lists the moves whose tree may have run here, even if its record is still that of a reservation.
	MayHaveRun []migration.ID

	projectAsked map[string]bool // the workloads for which addProject has had an answer
}

// Run converts and reconciles every record. Call it once, before any workload is changed. A workload whose state cannot
// be determined is only logged, so that it does not keep the worker from serving the others.
func (rc *Reconciler) Run(ctx context.Context) error {
	if err := rc.migrate(ctx); err != nil {
		return err
	}
	for _, r := range rc.Here.Store.All() {
		e := rc.Registry.Entry(r.Spec.Name)
		if err := e.WithLock(ctx, func() error { return rc.reconcileLocked(ctx, e) }); err != nil {
			rc.Log.Error("cannot determine a workload's state", "workload", r.Spec.Name, "error", err)
		}
	}
	return nil
}

// reconcileLocked updates a workload's record at worker start with what happened in the meantime.
func (rc *Reconciler) reconcileLocked(ctx context.Context, e *Entry) error {
	rc.afterSoftRebootLocked(ctx, e)
	r := rc.checkServiceLocked(ctx, e)
	defer rc.Follower.Supervise(e)
	defer func() { _ = rc.Follower.HandleBootLocked(ctx, e) }() // before the first heartbeat; AwaitNext retries
	switch {
	case r.HasEnded() && r.Uncleared && r.Boot == rc.Registry.Boot: // the last worker died before it had cleaned up
		rc.Follower.CleanUpLocked(ctx, e, r)
		return nil
	case r.State == records.Gone, r.State == workload.Exited, r.State == workload.Lost:
		return nil
	case r.Boot != rc.Registry.Boot && r.Restoring != nil:
		return rc.undoRestore(ctx, e, r)
	case r.Boot != rc.Registry.Boot && r.State == records.Reserved && !rc.mayHaveWritten(r):
		return rc.Follower.Forget(ctx, e, r, resources.MoveAway)
	case r.Boot != rc.Registry.Boot && r.State == workload.Starting && r.Spec.Traits().Sandboxed && r.Place.Root != "" && r.Spec.Resolved == nil:
		r.Spec.Address = "" // its image was still being unpacked
		return rc.Follower.Forget(ctx, e, r, resources.DropOutput)
	case r.Boot != rc.Registry.Boot:
		if r.State == records.Reserved { // it has had COMMIT, and that verdict's epoch
			r.Epoch++
		}
		r.Apply(rc.Registry.Boot, restart.LostInReboot{Now: time.Now().UTC(), Abandoned: r.IsAbandoned()})
		r.Pid = 0 // the rest stays, because its migration may still call Vacate
		rc.Log.Error("a workload was lost when its host went down", "workload", e.Name)
		e.KeepLocked(r)
		return nil
	case r.State == workload.Starting:
		return rc.reconcileStarting(ctx, e, r)
	case r.State == records.Reserved: // the recovered session asks its keeper
		return nil
	}
	if err := rc.finishInterrupted(ctx, e, r); err != nil {
		return err
	}
	rc.Follower.Follow(e)
	return rc.claimUnitLocked(ctx, e)
}

// mayHaveWritten reports whether the files of a reservation may be newer than the source's. Only a verdict removes them then.
func (rc *Reconciler) mayHaveWritten(r records.Record) bool {
	return r.Spec.KeepsFiles() && !r.Undoing && slices.Contains(rc.MayHaveRun, r.Migration)
}

// finishInterrupted deals with a checkpoint, restart or stop of r's tree during which the last worker died.
func (rc *Reconciler) finishInterrupted(ctx context.Context, e *Entry, r records.Record) error {
	if r.IsSource() { // its session does the rest
		if err := rc.Here.Keeper(e.Name).For(r.Migration).ClaimDump(); err != nil {
			rc.Log.Error("cannot note the holder of a dump", "workload", e.Name, "error", err)
		}
	}
	if (r.State == workload.Running || r.State == workload.Stopped) && rc.Here.Keeper(e.Name).Dumped() {
		_ = rc.Dumper.Undo(ctx, e, func(bool) {}) // leave the images for inspection
		return nil
	}
	switch r.Apply(rc.Registry.Boot, restart.WorkerRestarted{TreeLives: !resources.GonePid(r.Pid)}) {
	case restart.FinishRestart:
		rc.Registry.Go(func() { rc.Orders.FinishRestart(rc.Registry.Context(), e, r) })
	case restart.Save:
		return rc.Here.Store.Put(r)
	}
	return nil
}
