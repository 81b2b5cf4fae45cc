package service

import (
	"context"
	"fmt"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/worker/driver/kinds"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree"
	"drover/worker/tree/cgroup"
)

// The code in move*.go gives migrations access to a host's workloads. It implements the interfaces of worker/tree;
// worker/move decides the order of the calls.
//
// The verdict of a migration is the coordinators' decision to commit it or to roll it back. A hold is a dump or restore
// that CRIU has completed except for the last step; the tree's keeper process keeps it open until the verdict. Start
// with source.go for the host that a workload leaves, and reserve.go for the one that receives it. The cold_ files are
// for moves that stop the program and start it again on the target.

var _ tree.Host = (*Host)(nil)

// Find implements tree.Host. While it fails, the workload's status shows the reason.
func (h *Host) Find(ctx context.Context, id migration.ID) (tree.SourceTree, tree.Reservation, error) {
	found := h.moved(id)
	if found == nil || found.Record().Boot != h.boot {
		return nil, nil, errs.New(errs.NotFound, "migration %s has no copy on this host", id)
	}
	src, s, err := found.partOf(ctx, found.Record())
	if err == nil {
		found.SetTrouble("")
		return src, s, nil
	}
	why := errs.New(errs.KindOf(err), "find out what the keeper of service %s holds: %w", found.Name, err)
	if why.Next == "" {
		why = why.WithNext("see whether its process, `drover keeper run %s`, is stopped (SIGCONT lets it run) or starved", h.here.KeeperDir(found.Name))
	}
	found.SetTrouble(fmt.Sprintf("migration %s waits, and this is tried again: %s: %s", id, why, why.Next))
	return nil, nil, why
}

// Parts implements tree.Host.
func (h *Host) Parts(ctx context.Context) (all []tree.Part) {
	for _, r := range h.here.Store.All() {
		if !r.IsSource() && (r.Role != migration.Target || r.State != records.Reserved) {
			continue
		}
		p := tree.Part{Migration: r.Migration, Role: r.Role, Epoch: r.Epoch, Spec: r.Spec, Cold: r.Cold != nil}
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
func (svc *Service) partOf(ctx context.Context, r records.Record) (tree.SourceTree, tree.Reservation, error) {
	if r.Role == migration.Source {
		src, err := svc.sourceOf(ctx, r)
		return src, nil, err
	}
	s, err := svc.reservationOf(ctx, r)
	return nil, s, err
}

// Vacate implements tree.Host.
func (h *Host) Vacate(ctx context.Context, id migration.ID) error {
	svc := h.moved(id)
	if svc == nil {
		return nil
	}
	unlock, err := svc.Lock(ctx)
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

// Reclaimed implements tree.Host.
func (h *Host) Reclaimed(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	svc := h.moved(id)
	if svc == nil {
		return nil
	}
	return svc.WithLock(ctx, func() error {
		r := svc.Record()
		if r.Migration != id || r.Role != migration.Source || r.Epoch >= epoch {
			return nil
		}
		r.Epoch = epoch
		return h.here.Store.Put(r)
	})
}

// Resign implements tree.Host.
func (h *Host) Resign(ctx context.Context, id migration.ID) error {
	svc := h.moved(id)
	if svc == nil {
		return nil
	}
	unlock, err := svc.Lock(ctx)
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
	if err := kinds.Driver(r.Spec).Guard.Retire(ctx, r); err != nil {
		svc.host.log.Error("the files of a unit or a compose project stay, although its container has left", "workload", r.Spec.Name,
			"unit", r.Service.Unit, "error", err, "next", "remove them before `drover rm SERVICE`, or a boot starts it here")
	}
}

// treeOf returns the tree of the record r without assigning it to a migration. Memory trackers take it in this form.
func (svc *Service) treeOf(ctx context.Context, r records.Record) (tree.SourceTree, error) {
	r.Migration = "" // it acts for no move
	src, err := svc.sourceOf(ctx, r)
	if err != nil {
		return nil, err
	}
	return src, nil
}
