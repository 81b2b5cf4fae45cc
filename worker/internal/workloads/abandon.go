package workloads

import (
	"context"
	"errors"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
)

// A migration's source is abandoned if it was declared dead and its workload has moved on to a later epoch. Its session
// still needs the verdict, but must not resume the tree. So the coordinators withhold the verdict until the tree's
// status says Abandoned, and the rollback then leaves the tree fenced.

// abandon fences the address of a source tree, and has its rollback end in the state Fenced. The caller holds e's turn.
func (h *Host) abandon(ctx context.Context, e *entry, r records.Record) error {
	if r.IsAbandoned() {
		return nil
	}
	if err := h.here.Address(r.Spec).Fence(ctx); err != nil {
		return err
	}
	if err := errors.Join(drivers.For(r.Spec).Guard.Relinquish(r), h.disarm(ctx, &r, false)); err != nil {
		return err
	}
	h.log.Error("a migration's source was abandoned: its workload has moved on", "workload", e.name, "migration", r.Migration)
	r.Before = workload.Fenced
	return h.store.Put(r)
}

// isOnlyHeld reports whether just its migration's hold keeps a tree from running. A rollback would let it run briefly.
func isOnlyHeld(r records.Record) bool {
	group := cgroup.Group(r.Place.Cgroup)
	return (r.State == workload.HeldState || group.Frozen()) && !group.Empty() && !freezer.Lapsed(r.Place.Cgroup)
}

// killAbandoned kills a source tree whose workload has moved on to epoch, and waits until its session has ended.
func (h *Host) killAbandoned(ctx context.Context, e *entry, epoch migration.Epoch) error {
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	r := h.record(e)
	if !r.IsSource() || r.Epoch >= epoch {
		done()
		return nil
	}
	if err = h.abandon(ctx, e, r); err == nil {
		err = cgroup.Group(r.Place.Cgroup).Kill(ctx)
	}
	done()
	for limit := time.After(resources.EndTime); err == nil && h.record(e).IsSource(); {
		select { // there is no event to wait for
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		case <-limit:
			return errs.New(errs.Timeout, "the copy of workload %s was killed, but migration %s has not ended here yet",
				e.name, r.Migration).WithNext("repeat the command")
		}
	}
	return err
}
