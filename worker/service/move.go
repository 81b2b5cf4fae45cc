package service

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	workerapi "drover/worker/api"
	"drover/worker/attached"
	"drover/worker/driver/kinds"
	"drover/worker/files/local"
	"drover/worker/network/firewall"
	"drover/worker/network/servers"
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

// Mover is a host's side of all migrations, outgoing and incoming.
type Mover struct {
	Here     *resources.Host
	Log      *slog.Logger
	Registry *Registry
	Keepers  *Keepers
	Services *managerController
	Follower *Follower
	Attached *attached.Controller
	Servers  *servers.Book
	Access   *firewall.Book
	Local    *local.Controller
	Outputs  *Outputs
	Dumper   *Dumper

	// Fit fails if this host cannot dump and restore trees.
	Fit func() error
	// Listening returns the listening sockets in the network namespace of a process, or in the host's for 0.
	Listening func(pid int) []workerapi.Listener
	// Leased reports whether this host enforces a failover lease of the workload.
	Leased func(name string) bool

	forgetting sync.Mutex // is held while the ended copies of a set are removed

	mu       sync.Mutex           // guards outgoing, and the programs and root of its values
	outgoing map[*Entry]*outgoing // for each workload whose files a migration has asked for
}

var _ tree.Host = (*Mover)(nil)

// Find implements tree.Host. While it fails, the workload's status shows the reason.
func (mv *Mover) Find(ctx context.Context, id migration.ID) (tree.SourceTree, tree.Reservation, error) {
	found := mv.moved(id)
	if found == nil || found.Record().Boot != mv.Registry.Boot {
		return nil, nil, errs.New(errs.NotFound, "migration %s has no copy on this host", id)
	}
	src, s, err := mv.partOf(ctx, found, found.Record())
	if err == nil {
		found.SetTrouble("")
		return src, s, nil
	}
	why := errs.New(errs.KindOf(err), "find out what the keeper of service %s holds: %w", found.Name, err)
	if why.Next == "" {
		why = why.WithNext("see whether its process, `drover keeper run %s`, is stopped (SIGCONT lets it run) or starved", mv.Here.KeeperDir(found.Name))
	}
	found.SetTrouble(fmt.Sprintf("migration %s waits, and this is tried again: %s: %s", id, why, why.Next))
	return nil, nil, why
}

// Parts implements tree.Host.
func (mv *Mover) Parts(ctx context.Context) (all []tree.Part) {
	for _, r := range mv.Here.Store.All() {
		if !r.IsSource() && (r.Role != migration.Target || r.State != records.Reserved) {
			continue
		}
		p := tree.Part{Migration: r.Migration, Role: r.Role, Epoch: r.Epoch, Spec: r.Spec, Cold: r.Cold != nil}
		if p.Cold {
			p.Frozen = r.Cold.Stopped
		} else if r.Role == migration.Source {
			p.Frozen = cgroup.Group(r.Place.Cgroup).Frozen()
		} else if s, err := mv.Here.Keeper(r.Spec.Name).State(ctx); err == nil && !s.Exited {
			p.Pid = s.Pid
		}
		all = append(all, p)
	}
	return all
}

// moved returns the workload that the migration moves or has moved last, nil if there is none.
func (mv *Mover) moved(id migration.ID) *Entry {
	for _, r := range mv.Here.Store.All() {
		if id != "" && r.Migration == id {
			return mv.Registry.Entry(r.Spec.Name)
		}
	}
	return nil
}

// partOf returns the source tree or the reservation that the record r describes.
func (mv *Mover) partOf(ctx context.Context, e *Entry, r records.Record) (tree.SourceTree, tree.Reservation, error) {
	if r.Role == migration.Source {
		src, err := mv.sourceOf(ctx, e, r)
		return src, nil, err
	}
	s, err := mv.reservationOf(ctx, e, r)
	return nil, s, err
}

// Vacate implements tree.Host.
func (mv *Mover) Vacate(ctx context.Context, id migration.ID) error {
	e := mv.moved(id)
	if e == nil {
		return nil
	}
	unlock, err := e.Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := e.Record()
	if r.Migration != id || r.Boot == mv.Registry.Boot {
		return nil
	}
	mv.retireFiles(ctx, r)
	return mv.Follower.Forget(ctx, e, r, resources.MoveAway)
}

// Reclaimed implements tree.Host.
func (mv *Mover) Reclaimed(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	e := mv.moved(id)
	if e == nil {
		return nil
	}
	return e.WithLock(ctx, func() error {
		r := e.Record()
		if r.Migration != id || r.Role != migration.Source || r.Epoch >= epoch {
			return nil
		}
		r.Epoch = epoch
		return mv.Here.Store.Put(r)
	})
}

// Resign implements tree.Host.
func (mv *Mover) Resign(ctx context.Context, id migration.ID) error {
	e := mv.moved(id)
	if e == nil {
		return nil
	}
	unlock, err := e.Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := e.Record()
	if r.Migration == id && r.Apply(mv.Registry.Boot, restart.RolledBack{}) == restart.Save {
		err = mv.Here.Store.Put(r)
		mv.Follower.Supervise(e)
	}
	return err
}

// retireFiles disables the unit or compose files of a container that has moved away, so that no boot creates it again
// here. It does nothing on a target. A failure is only logged.
func (mv *Mover) retireFiles(ctx context.Context, r records.Record) {
	if r.Role != migration.Source {
		return
	}
	if err := kinds.Driver(r.Spec).Guard.Retire(ctx, r); err != nil {
		mv.Log.Error("the files of a unit or a compose project stay, although its container has left", "workload", r.Spec.Name,
			"unit", r.Service.Unit, "error", err, "next", "remove them before `drover rm SERVICE`, or a boot starts it here")
	}
}

// TreeOf returns the tree of the record r without assigning it to a migration. Memory trackers take it in this form.
func (mv *Mover) TreeOf(ctx context.Context, e *Entry, r records.Record) (tree.SourceTree, error) {
	r.Migration = "" // it acts for no move
	src, err := mv.sourceOf(ctx, e, r)
	if err != nil {
		return nil, err
	}
	return src, nil
}
