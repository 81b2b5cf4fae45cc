package service

import (
	"context"
	"fmt"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// Part describes a move's source tree or reservation on this host.
type Part struct {
	Migration migration.ID
	Role      migration.Role
	Epoch     migration.Epoch
	Spec      workload.Spec
	Frozen    bool // source: the tree is frozen
	Cold      bool // the move is cold; Frozen then says that the tree has ended
	Pid       int  // target: the restored tree's root, or 0
}

// Find returns the tree or reservation that a migration had before this worker started, based on what the keeper
// still holds. Either may be nil; if both are, the error is errs.NotFound.
//
// While it fails, the workload's status shows the reason.
func (h *Host) Find(ctx context.Context, id migration.ID) (*Source, *Reservation, error) {
	found := h.moved(id)
	if found == nil || found.Record().Boot != h.boot {
		return nil, nil, errs.New(errs.NotFound, "migration %s has no copy on this host", id)
	}
	src, s, err := found.partOf(ctx, found.Record())
	if err == nil {
		found.setTrouble("")
		return src, s, nil
	}
	why := errs.New(errs.KindOf(err), "find out what the keeper of service %s holds: %w", found.Name, err)
	if why.Next == "" {
		why = why.WithNext("see whether its process, `drover keeper run %s`, is stopped (SIGCONT lets it run) or starved", h.here.KeeperDir(found.Name))
	}
	found.setTrouble(fmt.Sprintf("migration %s waits, and this is tried again: %s: %s", id, why, why.Next))
	return nil, nil, why
}

// Parts lists the source trees and the reservations of all migrations on this host.
func (h *Host) Parts(ctx context.Context) (all []Part) {
	for _, r := range h.here.Store.All() {
		if !r.IsSource() && (r.Role != migration.Target || r.State != records.Reserved) {
			continue
		}
		p := Part{Migration: r.Migration, Role: r.Role, Epoch: r.Epoch, Spec: r.Spec, Cold: r.Cold != nil}
		if p.Cold {
			p.Frozen = r.Cold.Stopped
		} else if r.Role == migration.Source {
			p.Frozen = cgroup.Group(r.Place.Cgroup).Frozen()
		} else if s, err := h.here.Keeper(r.Spec.Name).State(ctx); err == nil && !s.Exited {
			p.Pid = s.Pid
		}
		all = append(all, p)
	}
	return all
}

// moved returns the workload that the migration moves or has moved last, nil if there is none.
func (h *Host) moved(id migration.ID) *Service {
	for _, r := range h.here.Store.All() {
		if id != "" && r.Migration == id {
			return h.service(r.Spec.Name)
		}
	}
	return nil
}

// partOf returns the source tree or the reservation that the record r describes.
func (svc *Service) partOf(ctx context.Context, r records.Record) (*Source, *Reservation, error) {
	if r.Role == migration.Source {
		src, err := svc.sourceOf(ctx, r)
		return src, nil, err
	}
	s, err := svc.reservationOf(ctx, r)
	return nil, s, err
}

// Vacate cleans up after a migration whose tree died in a reboot: it removes the tree's files and restores what
// they replaced. Idempotent.
func (h *Host) Vacate(ctx context.Context, id migration.ID) error {
	svc := h.moved(id)
	if svc == nil {
		return nil
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := svc.Record()
	if r.Migration != id || r.Boot == h.boot {
		return nil
	}
	svc.retireFiles(ctx, r)
	return svc.forget(ctx, r, resources.MoveAway)
}

// Reclaimed records the epoch of a rollback whose tree died in a reboot, so that the next tree started here counts
// as the workload's current one. It is called before Resign. Idempotent.
func (h *Host) Reclaimed(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	svc := h.moved(id)
	if svc == nil {
		return nil
	}
	return svc.withLock(ctx, func() error {
		r := svc.Record()
		if r.Migration != id || r.Role != migration.Source || r.Epoch >= epoch {
			return nil
		}
		r.Epoch = epoch
		return h.here.Store.Put(r)
	})
}

// Resign undoes Source.Disarm for a rolled-back migration whose tree died in a reboot. Idempotent.
func (h *Host) Resign(ctx context.Context, id migration.ID) error {
	svc := h.moved(id)
	if svc == nil {
		return nil
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := svc.Record()
	if r.Migration == id && r.Apply(h.boot, restart.RolledBack{}) == restart.Save {
		err = h.here.Store.Put(r)
		svc.supervise()
	}
	return err
}

// retireFiles disables the unit or compose files of a container that has moved away, so that no boot creates it again
// here. It does nothing on a target. A failure is only logged.
func (svc *Service) retireFiles(ctx context.Context, r records.Record) {
	if r.Role != migration.Source {
		return
	}
	if err := svc.host.driver(r.Spec).Guard.Retire(ctx, r); err != nil {
		svc.host.log.Error("the files of a unit or a compose project stay, although its container has left", "workload", r.Spec.Name,
			"unit", r.Service.Unit, "error", err, "next", "remove them before `drover rm SERVICE`, or a boot starts it here")
	}
}
