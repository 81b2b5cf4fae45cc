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
	"drover/worker/restore"
	"drover/worker/snapshot"
)

// reconcileStarting resolves a start that a crash interrupted. A tree that was already started or restored is kept.
func (svc *Service) reconcileStarting(ctx context.Context, r records.Record) error {
	s, err := svc.host.here.Keeper(svc.Name).State(ctx)
	if err == nil && s.Pid != 0 && !s.Exited {
		if err := svc.letRun(ctx, r); !errors.Is(err, engine.ErrLost) {
			return errors.Join(err, svc.keepStarted(r, s))
		}
	}
	if r.Restoring != nil {
		return svc.undoRestore(ctx, r)
	}
	if !r.Spec.Traits().Sandboxed {
		return svc.forgetAdopted(ctx, r)
	}
	svc.host.addCgroup(&r)
	return svc.forget(ctx, r, resources.DropOutput)
}

// letRun completes a restore that CRIU had finished except for resuming the tree when the last worker died.
func (svc *Service) letRun(ctx context.Context, r records.Record) error {
	k := svc.host.here.Keeper(r.Spec.Name)
	hold, err := k.HoldOf(ctx, true)
	if err != nil || hold == nil {
		return err
	}
	if err := restore.Release(ctx, hold); err != nil {
		return err
	}
	return errors.Join(k.Forget(ctx), snapshot.Reach(ctx, svc.host.here, r))
}

// keepStarted records a running tree whose worker died before recording it.
func (svc *Service) keepStarted(r records.Record, s keeper.State) (err error) {
	r.State = workload.Running
	r.Pid = s.Pid
	r.Birth = s.Birth
	r.Restoring = nil
	r.Started = time.Now().UTC()
	r.Began = time.Time{}
	r.Service.MarkReturn()
	if r.Place.Cgroup == "" { // the record was written before its place was known
		if r.Place, err = svc.host.here.Plan(r.Spec, false, r.Place); err != nil {
			return err
		}
	}
	if pids := r.Pids(); len(pids) > len(r.KeepStopped) && len(resources.StoppedIn(pids)) == len(pids) {
		r.State = workload.Stopped // by its restore's final state, or as it was dumped
	}
	if err := svc.host.here.Store.Put(r); err != nil {
		return err
	}
	svc.follow()
	return nil
}

// forgetAdopted abandons an interrupted adoption. The tree keeps running in its current cgroup.
func (svc *Service) forgetAdopted(ctx context.Context, r records.Record) error {
	if err := svc.host.here.Keeper(svc.Name).End(ctx); err != nil {
		return err
	}
	return svc.host.here.Store.Put(r.Left(r.Epoch))
}

// undoRestore undoes a restore whose worker has died.
func (svc *Service) undoRestore(ctx context.Context, r records.Record) error {
	if r.Boot != svc.host.boot {
		r.Spec.Address = "" // released by the reboot, and possibly reused
	}
	if err := errors.Join(svc.destroy(ctx, r, resources.KeepFiles), snapshot.TakeFilesBack(svc.host.here, r)); err != nil {
		return errs.New(errs.KindOf(err), "undo the restore of service %s: %w", svc.Name, err)
	}
	svc.host.log.Warn("a start or a restore was interrupted", "workload", svc.Name, "directories_put_back", len(r.Restoring.Files))
	return svc.host.here.Store.Put(r.Restoring.Before)
}
