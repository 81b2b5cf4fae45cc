package service

import (
	"context"
	"errors"
	"os"

	"drover/engine/conns"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
)

// The source of a move is kept if its copy has died on the target and cannot be reclaimed (records.Kept). It is fenced
// like any former copy, but the dump still holds it. So whoever ends or continues it must end that hold.

// endKept kills a kept tree as the confirmation of its move would have, without a word to the peers of its connections.
func (svc *Service) endKept(ctx context.Context, r records.Record) error {
	k := svc.host.here.Keeper(r.Spec.Name).For(r.Kept.Migration)
	images := k.Images()
	hold, err := k.HoldOf(ctx, false)
	if err == nil && hold != nil {
		_, err = hold.Commit(ctx)
	}
	if (err != nil || hold == nil) && images != "" { // the hold is lost; the frozen cgroup has kept the tree from running
		if err := conns.Silence(images, r.Pid); err != nil {
			svc.host.log.Warn("connections that have moved may be closed from this host", "workload", r.Spec.Name, "error", err)
		}
	}
	if err := keeper.KillTree(ctx, cgroup.Group(r.Place.Cgroup), images); err != nil {
		return err
	}
	return os.RemoveAll(r.Kept.Images)
}

// resumeKept lets a kept tree run as a rollback of its move would have.
func (svc *Service) resumeKept(ctx context.Context, r records.Record) error {
	k := svc.host.here.Keeper(r.Spec.Name).For(r.Kept.Migration)
	if err := k.Undo(ctx, r.Tree()); err != nil {
		return err
	}
	return errors.Join(k.Forget(ctx), os.RemoveAll(r.Kept.Images))
}
