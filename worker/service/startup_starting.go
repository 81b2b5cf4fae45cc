package service

import (
	"context"
	"errors"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/snapshot"
)

// reconcileStarting resolves a start that a crash interrupted. A tree that was already started or restored is kept.
func (rc *Reconciler) reconcileStarting(ctx context.Context, e *Entry, r records.Record) error {
	s, err := rc.Here.Keeper(e.Name).State(ctx)
	if err == nil && s.Pid != 0 && !s.Exited {
		if err := rc.letRun(ctx, r); !errors.Is(err, engine.ErrLost) {
			return errors.Join(err, rc.keepStarted(e, r, s))
		}
	}
	if r.Restoring != nil {
		return rc.undoRestore(ctx, e, r)
	}
	if !r.Spec.Traits().Sandboxed {
		return rc.forgetAdopted(ctx, e, r)
	}
	rc.addCgroup(&r)
	return rc.Follower.Forget(ctx, e, r, resources.DropOutput)
}

// letRun completes a restore that CRIU had finished except for resuming the tree when the last worker died.
func (rc *Reconciler) letRun(ctx context.Context, r records.Record) error {
	k := rc.Here.Keeper(r.Spec.Name)
	hold, err := k.HoldOf(ctx, true)
	if err != nil || hold == nil {
		return err
	}
	if err := snapshot.CommitVouched(ctx, hold); err != nil {
		return err
	}
	return errors.Join(k.Forget(ctx), snapshot.Reach(ctx, rc.Here, r))
}

// keepStarted records a running tree whose worker died before recording it.
func (rc *Reconciler) keepStarted(e *Entry, r records.Record, s keeper.State) (err error) {
	r.State, r.Pid, r.Birth, r.Restoring = workload.Running, s.Pid, s.Birth, nil
	r.Started, r.Began = time.Now().UTC(), time.Time{}
	r.Service.MarkReturn()
	if r.Place.Cgroup == "" { // the record was written before its place was known
		if r.Place, err = rc.Here.Plan(r.Spec, false, r.Place); err != nil {
			return err
		}
	}
	if pids := r.Pids(); len(pids) > len(r.KeepStopped) && len(resources.StoppedIn(pids)) == len(pids) {
		r.State = workload.Stopped // by its restore's final state, or as it was dumped
	}
	if err := rc.Here.Store.Put(r); err != nil {
		return err
	}
	rc.Follower.Follow(e)
	return nil
}

// forgetAdopted abandons an interrupted adoption. The tree keeps running in its current cgroup.
func (rc *Reconciler) forgetAdopted(ctx context.Context, e *Entry, r records.Record) error {
	if err := rc.Here.EndKeeper(ctx, e.Name); err != nil {
		return err
	}
	return rc.Here.Store.Put(r.Left(r.Epoch))
}

// undoRestore undoes a restore whose worker has died.
func (rc *Reconciler) undoRestore(ctx context.Context, e *Entry, r records.Record) error {
	if r.Boot != rc.Registry.Boot {
		r.Spec.Address = "" // released by the reboot, and possibly reused
	}
	if err := errors.Join(rc.Follower.Destroy(ctx, r, resources.KeepFiles), snapshot.TakeFilesBack(rc.Here, r)); err != nil {
		return errs.New(errs.KindOf(err), "undo the restore of service %s: %w", e.Name, err)
	}
	rc.Log.Warn("a start or a restore was interrupted", "workload", e.Name, "directories_put_back", len(r.Restoring.Files))
	return rc.Here.Store.Put(r.Restoring.Before)
}
