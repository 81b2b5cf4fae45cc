package service

import (
	"context"
	"errors"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/driver/kinds"
	"drover/worker/resources"
)

// Release stops managing a workload, and leaves its tree running and its files in place. The host keeps the address,
// unless that is of a cluster network, where the coordinators will give it to another workload.
func (ex *Executor) Release(ctx context.Context, name string, epoch migration.Epoch) error {
	e, err := ex.Registry.Listed(name)
	if err != nil {
		return err
	}
	ex.Follower.AwaitFilled(name)
	return e.WithLock(ctx, func() error {
		r := e.Record()
		if err := mayOwn(r, epoch, "release"); err != nil {
			return err
		}
		if r.State == workload.Stopped {
			return errs.New(errs.Conflict, "service %s is stopped, and nobody would continue it", name).WithNext("drover continue %s", name)
		}
		if r.Alive() && r.Stopping != "" { // the stop would leave it blocked, or its manager would undo the stop
			return errs.New(errs.Conflict, "service %s is being stopped", name).WithNext("repeat the command when drover stop %s has returned", name)
		}
		if r, err = ex.Dumper.PrepareLocked(ctx, e, "release"); err != nil {
			return err
		}
		if r.Service.Pinned {
			if err := r.Service.Unpin(ctx); err != nil {
				return err
			}
		}
		r.Service.Pinned = false
		r.Service.MarkReturn()
		if err := ex.Here.Store.Put(r); err != nil {
			return err
		}
		if err := ex.Services.RearmLocked(ctx, e); err != nil {
			return err
		}
		if r = e.Record(); r.Alive() && r.Service.Disarmed && kinds.Driver(r.Spec).Guard.Guarded(r) != nil { // nothing would lift its block
			return errs.New(errs.Conflict, "the container of service %s has just ended", name).WithNext("repeat the command")
		}
		if err := errors.Join(r.Service.SetDataCheck(ctx, name, nil), resources.LinksOn(ex.Here).Keep(r.Spec)); err != nil {
			return err
		}
		if r.Spec.Network != "" {
			if err := ex.Here.Disconnect(ctx, r.Spec); err != nil {
				return err
			}
		} else if r.HasEnded() && r.Spec.Address != "" { // for the next start by hand
			if err := ex.Follower.TakeAddress(ctx, r.Spec); err != nil {
				ex.Log.Warn("a released service does not get its address", "workload", name, "error", err)
			}
		}
		if err := ex.Here.Store.Put(r.Left(max(r.Epoch, epoch))); err != nil { // first, so that the follower does not replace the keeper
			return err
		}
		if err := ex.Here.EndKeeper(ctx, name); err != nil || r.Boot != ex.Registry.Boot {
			return err
		}
		return ex.Here.LetGo(ctx, r.Place)
	})
}
