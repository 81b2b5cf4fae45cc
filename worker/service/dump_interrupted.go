package service

import (
	"context"
	"errors"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/records"
	"drover/worker/snapshot"
	"drover/worker/tree/cgroup"
)

// Unlike a move, a checkpoint needs no decision of the coordinators. If it fails or its worker dies, the tree always
// resumes, and undoing the dump is retried until it succeeds. The marker file of the dump (keeper.Client.Dumped) stays
// until then.

// undoDump resumes a tree after an unfinished checkpoint. It calls then once the dump is cleaned up, now
// or later. undone is false if the final state had already been applied, and so remains. The caller may hold the lock.
func (svc *Service) undoDump(ctx context.Context, then func(undone bool)) error {
	r := svc.Record()
	if !svc.host.here.Keeper(svc.Name).Dumped() {
		then(true)
		return nil
	}
	undone, err := svc.undoDumpOnceLocked(ctx)
	if err == nil {
		then(undone)
		return nil
	}
	err = errs.New(errs.KindOf(err), "the service may stand still; this is tried again: %w", err)
	svc.setTrouble(err.Error())
	svc.host.log.Error("a checkpoint could not be undone", "workload", svc.Name, "error", err)
	svc.host.inBackground(func() {
		svc.retryUndoDump(r, then)
	})
	return err
}

// retryUndoDump retries for Undo until it succeeds or the tree exits.
func (svc *Service) retryUndoDump(was records.Record, then func(undone bool)) {
	for {
		if !wait.Sleep(svc.host.ctx, retryEvery) { // there is no event to wait for
			return
		}
		unlock, err := svc.acquireLock(svc.host.ctx)
		if err != nil {
			return
		}
		r := svc.Record()
		over := r.Pid != was.Pid || r.Birth != was.Birth || r.State != workload.Running && r.State != workload.Stopped || !svc.host.here.Keeper(svc.Name).Dumped()
		if !over {
			undone, err := svc.undoDumpOnceLocked(svc.host.ctx)
			over = err == nil
			if over {
				then(undone)
			}
		}
		if over {
			svc.setTrouble("")
		}
		unlock()
		if over {
			return
		}
	}
}

// prepareDumpLocked makes the service's tree ready for a dump, and returns its record. It cleans up an unfinished earlier dump, whose
// marker file a new one would overwrite. It also replaces an outdated keeper, if it can. It refuses a tree
// that is being moved; what names the caller's purpose in that error.
func (svc *Service) prepareDumpLocked(ctx context.Context, what string) (records.Record, error) {
	if err := svc.Record().MayChange(what); err != nil {
		return svc.Record(), err
	}
	svc.host.here.ShrinkUDPBuffers(svc.Name)
	if svc.host.here.Keeper(svc.Name).Dumped() {
		if _, err := svc.undoDumpOnceLocked(ctx); err != nil {
			return svc.Record(), err
		}
	}
	return svc.Record(), svc.upgradeKeeperLocked(ctx)
}

// undoDumpOnceLocked makes one attempt to clean up an unfinished checkpoint. The caller holds the lock.
func (svc *Service) undoDumpOnceLocked(ctx context.Context) (undone bool, err error) {
	r := svc.Record()
	k := svc.host.here.Keeper(svc.Name)
	err = k.Undo(ctx, r.Tree())
	applied := errors.Is(err, engine.ErrDecided)
	if applied { // the final state was applied, but not recorded
		m, unsealed := snapshot.ManifestIn(k.Images())
		if unsealed != nil {
			m.Final = migration.Running // other final states are applied only after sealing
		}
		err = svc.recordFinalState(ctx, r, m.Final, m.KeepStopped)
	}
	if err != nil {
		return false, errs.New(errs.KindOf(err), "let service %s go on, whose last checkpoint has failed: %w", svc.Name, err)
	}
	svc.host.log.Warn("a checkpoint was interrupted", "workload", svc.Name, "goes on", !applied)
	return !applied, k.Forget(ctx)
}

// recordFinalState records that a checkpoint has left the tree stopped or dead. It runs before the dump's marker file
// is removed, so it is repeated after a crash. A dead tree's exit is recorded in follow.go.
func (svc *Service) recordFinalState(
	ctx context.Context, r records.Record, final migration.FinalState, stopped []int,
) error {
	switch final {
	case migration.Stopped:
		if err := svc.recordNetworkLock(&r); err != nil {
			return err
		}
		r.State = workload.Stopped
		r.KeepStopped = stopped
		return svc.host.here.Store.Put(r)
	case migration.Dead:
		r = svc.Record()
		r.Stopping = records.ByCheckpoint
		svc.keepLocked(r)
		if err := svc.unlockDead(ctx, svc.host.here.Keeper(svc.Name), r); err != nil {
			return err
		}
		return cgroup.Group(r.Place.Cgroup).Kill(ctx)
	}
	return nil
}
