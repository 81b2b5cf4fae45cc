package service

import (
	"context"
	"slices"
	"time"

	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/resources"
)

// reconcile converts and reconciles every record. Call it once, before any workload is changed. A workload whose state cannot
// be determined is only logged, so that it does not keep the worker from serving the others.
func (h *Host) reconcile(ctx context.Context) error {
	if err := h.migrateState(ctx); err != nil {
		return err
	}
	for _, r := range h.here.Store.All() {
		svc := h.service(r.Spec.Name)
		if err := svc.withLock(ctx, func() error { return svc.reconcileLocked(ctx) }); err != nil {
			h.log.Error("cannot determine a workload's state", "workload", r.Spec.Name, "error", err)
		}
	}
	return nil
}

// reconcileLocked updates a workload's record at worker start with what happened in the meantime.
func (svc *Service) reconcileLocked(ctx context.Context) error {
	svc.afterSoftRebootLocked(ctx)
	r := svc.checkServiceLocked(ctx)
	defer svc.supervise()
	defer func() { _ = svc.handleBootLocked(ctx) }() // before the first heartbeat; awaitNext retries
	switch {
	case r.HasEnded() && r.Uncleared && r.Boot == svc.host.boot: // the last worker died before it had cleaned up
		svc.cleanUpLocked(ctx, r)
		return nil
	case r.State == records.Gone, r.State == workload.Exited, r.State == workload.Lost:
		return nil
	case r.Boot != svc.host.boot && r.Restoring != nil:
		return svc.undoRestore(ctx, r)
	case r.Boot != svc.host.boot && r.State == records.Reserved && !svc.host.mayHaveWritten(r):
		return svc.forget(ctx, r, resources.MoveAway)
	case r.Boot != svc.host.boot && r.State == workload.Starting && r.Spec.Traits().Sandboxed && r.Place.Root != "" && r.Spec.Resolved == nil:
		r.Spec.Address = "" // its image was still being unpacked
		return svc.forget(ctx, r, resources.DropOutput)
	case r.Boot != svc.host.boot:
		if r.State == records.Reserved { // it has had COMMIT, and that verdict's epoch
			r.Epoch++
		}
		r.Apply(svc.host.boot, restart.LostInReboot{Now: time.Now().UTC(), Abandoned: r.IsAbandoned()})
		r.Pid = 0 // the rest stays, because its migration may still call Vacate
		svc.host.log.Error("a workload was lost when its host went down", "workload", svc.Name)
		svc.keepLocked(r)
		return nil
	case r.State == workload.Starting:
		return svc.reconcileStarting(ctx, r)
	case r.State == records.Reserved: // the recovered session asks its keeper
		return nil
	}
	if err := svc.finishInterrupted(ctx, r); err != nil {
		return err
	}
	svc.follow()
	return svc.claimUnitLocked(ctx)
}

// mayHaveWritten reports whether the files of a reservation may be newer than the source's. Only a verdict removes them then.
func (h *Host) mayHaveWritten(r records.Record) bool {
	return r.Spec.KeepsFiles() && !r.Undoing && slices.Contains(h.cfg.MayHaveRun, r.Migration)
}

// finishInterrupted deals with a checkpoint, restart or stop of r's tree during which the last worker died.
func (svc *Service) finishInterrupted(ctx context.Context, r records.Record) error {
	if r.IsSource() { // its session does the rest
		if err := svc.host.here.Keeper(svc.Name).For(r.Migration).ClaimDump(); err != nil {
			svc.host.log.Error("cannot note the holder of a dump", "workload", svc.Name, "error", err)
		}
	}
	if (r.State == workload.Running || r.State == workload.Stopped) && svc.host.here.Keeper(svc.Name).Dumped() {
		_ = svc.undoDump(ctx, func(bool) {}) // leave the images for inspection
		return nil
	}
	switch r.Apply(svc.host.boot, restart.WorkerRestarted{TreeLives: !resources.GonePid(r.Pid)}) {
	case restart.FinishRestart:
		svc.host.inBackground(func() { svc.finishRestart(svc.host.ctx, r) })
	case restart.Save:
		return svc.host.here.Store.Put(r)
	}
	return nil
}
