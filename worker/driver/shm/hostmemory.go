// Package shm makes a driver carry the shared memory that an adopted tree has in its host's namespaces: System V
// segments, which the engine dumps and restores (package sysv), and files in /dev/shm or /tmp (files.go). The kernel
// frees neither when the tree ends, so a ledger lists what drover may remove. Start with Decorate.
package shm

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
	"drover/internal/model/workload"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/pids"
)

// Decorate adds shared memory to d, whose trees live in their host's namespaces or in a drill's copy of them.
func Decorate(d driver.Driver) driver.Driver {
	d.Lifecycle = lifecycle{d.Lifecycle}
	d.Inspector = inspector{d.Inspector}
	d.Source = source{d.Source}
	d.Target = target{d.Target}
	return d
}

type (
	lifecycle struct{ driver.Lifecycle }
	inspector struct{ driver.Inspector }
	source    struct{ driver.Source }
	target    struct{ driver.Target }
)

// FilesOf returns the shared-memory files of the tree whose first process is root. A tree that has made its own mount
// namespace has none on the host.
func FilesOf(spec workload.Spec, root int, members []int) []File {
	all := filesOf(spec, members)
	if len(all) > 0 && proc.Namespace(root, "mnt") != proc.Namespace(proc.ThisThread, "mnt") && !pids.HasNamespace(root) && !driver.SandboxOf(root).FitsPlaceholder(members) {
		return nil
	}
	return all
}

// Files implements driver.Inspector.
func (d inspector) Files(h *resources.Host, r records.Record) files.List {
	list := d.Inspector.Files(h, r)
	switch {
	case r.State != records.Reserved:
		return append(list, Dirs(FilesOf(r.Spec, r.Pid, r.Pids()))...)
	case len(r.Options.HostFiles) > 0:
		return append(list, Staging{Workload: r.Spec.Name}.Dirs()...)
	}
	return list
}

// Remove implements driver.Lifecycle. The memory goes only if the tree goes on elsewhere or in a checkpoint, or has never run: a
// program may keep it for its next start.
func (d lifecycle) Remove(ctx context.Context, h *resources.Host, r records.Record, fate resources.Fate) error {
	err := d.Lifecycle.Remove(ctx, h, r, fate)
	switch name := r.Spec.Name; {
	case err != nil || r.Spec.Traits().Apart:
		return err
	case fate == resources.MoveAway || r.State == workload.Starting || r.Stopping == records.ByCheckpoint || r.Stopping == records.Relinquished:
		return errors.Join(Staging{Workload: name}.Clear(), sweep(h, name, r.Pid))
	case fate == resources.DropOutput:
		return ledger{}.save(h, name)
	}
	return nil
}

// Prepare implements driver.Target. It removes what an earlier tree of the workload has left, which would be in the way.
func (d target) Prepare(ctx context.Context, h *resources.Host, r *records.Record) (keeper.Keeper, error) {
	if r.Spec.Traits().Apart {
		return d.Target.Prepare(ctx, h, r)
	}
	if err := errors.Join(Staging{Workload: r.Spec.Name}.Clear(), sweep(h, r.Spec.Name, 0)); err != nil {
		return nil, err
	}
	why, err := Left{}.Displaces(r.Options.Segments)
	if err != nil {
		return nil, err
	}
	if r.Options.OwnIPC = why != ""; why != "" {
		r.Notes = append(r.Notes, why)
		h.Log.Warn("a tree gets an IPC namespace of its own", "workload", r.Spec.Name, "why", why)
	}
	return d.Target.Prepare(ctx, h, r)
}

// Displaces says why a tree's segments cannot be among this host's once l is gone, and what follows from that. It returns
// "" if they can.
func (l Left) Displaces(segments []engine.Segment) (string, error) {
	if len(segments) == 0 {
		return "", nil
	}
	here, err := sysv.List()
	here = slices.DeleteFunc(here, func(s sysv.Segment) bool { return slices.ContainsFunc(l.Segments, s.Is) })
	for _, s := range segments {
		if other, taken := sysv.InTheWay(here, s.ID, s.Key); taken {
			return fmt.Sprintf("this host's System V segment %d is in the way of the service's %d, so the service gets an IPC namespace of its own until it is restarted: "+
				"other programs do not see its segments, and a PostgreSQL that is started by hand does not notice leftover backends", other.ID, s.ID), nil
		}
	}
	return "", errs.WrapAs(errs.Failed, err, "list this host's System V memory")
}

// Arrive implements driver.Target.
func (d target) Arrive(h *resources.Host, r records.Record) driver.Arrival {
	return arrival{d.Target.Arrive(h, r), h, r}
}

type arrival struct {
	driver.Arrival
	h *resources.Host
	r records.Record
}

// staging returns where the tree's files arrive, and the pid of its keeper.
func (a arrival) staging(ctx context.Context) (s Staging, pid int, err error) {
	s.Workload = a.r.Spec.Name
	if pid, err = a.h.Keeper(s.Workload).Pid(ctx); a.r.Spec.Traits().Apart {
		s.Root = proc.Path(pid, "root")
	}
	return s, pid, err
}

func (a arrival) Recreate(ctx context.Context, r *records.Record, u *resources.Undo, from driver.Stored) error {
	if err := a.Arrival.Recreate(ctx, r, u, from); err != nil || from.FilesOnly || len(a.r.Options.HostFiles) == 0 {
		return err
	}
	s, _, err := a.staging(ctx)
	if err != nil {
		return err
	}
	return from.Fill(ctx, s.Dirs())
}
