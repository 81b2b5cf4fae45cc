package service

import (
	"context"
	"errors"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// A migration's source is abandoned if it was declared dead and its workload has moved on to a later epoch. Its session
// still needs the verdict, but must not resume the tree. So the coordinators withhold the verdict until the tree's
// status says Abandoned, and the rollback then leaves the tree fenced.

// abandonLocked fences the address of a source tree, and has its rollback end in the state Fenced. The caller holds the service's
// lock.
func (svc *Service) abandonLocked(ctx context.Context, r records.Record) error {
	if r.IsAbandoned() {
		return nil
	}
	if err := svc.host.here.Address(r.Spec).Fence(ctx); err != nil {
		return err
	}
	if err := errors.Join(svc.host.driver(r.Spec).Guard.Relinquish(r), svc.disarmLocked(ctx, &r, false)); err != nil {
		return err
	}
	svc.host.log.Error("a migration's source was abandoned: its workload has moved on", "workload", svc.Name, "migration", r.Migration)
	r.Before = workload.Fenced
	r.Outlived = true
	return svc.host.here.Store.Put(r)
}

// killAbandoned kills a source tree whose workload has moved on to epoch, and waits until its session has ended.
func (svc *Service) killAbandoned(ctx context.Context, epoch migration.Epoch) error {
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	r := svc.Record()
	if !r.IsSource() || r.Epoch >= epoch {
		unlock()
		return nil
	}
	if err = svc.abandonLocked(ctx, r); err == nil {
		err = cgroup.Group(r.Place.Cgroup).Kill(ctx)
	}
	unlock()
	for limit := time.After(resources.EndTime); err == nil && svc.Record().IsSource(); {
		select { // there is no event to wait for
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		case <-limit:
			return errs.New(errs.Timeout, "the copy of service %s was killed, but migration %s has not ended here yet",
				svc.Name, r.Migration).WithNext("repeat the command")
		}
	}
	return err
}
