package workloads

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/files"
	"drover/worker/internal/files/volumes"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree"
)

// The source of a cold move stays Migrating after its tree has ended, so nothing starts another until the verdict.

const (
	// coldLook is how often a cold move looks at a program that stops or starts. There is no event to wait for.
	coldLook = 10 * time.Millisecond
	// resumeWithin is how long a rollback waits for the next tree.
	resumeWithin = 30 * time.Second
)

// MayMoveCold fails if a workload's tree could not be stopped and started again on this host. It changes nothing.
func (h *Host) MayMoveCold(ctx context.Context, w workload.Status) error {
	if err := w.Spec.MayStartAnew(); err != nil {
		return err
	}
	r := h.store.Get(w.Name)
	if !r.Alive() || r.Pid != w.Pid { // it is not adopted yet
		return nil
	}
	if r.State == workload.Stopped {
		return errs.New(errs.Refused, "workload %s is stopped by a signal, and cannot shut down", w.Name).WithNext("drover continue %s", w.Name)
	}
	next := r.Next(h.boot)
	switch {
	case r.Service.Name != "":
		return r.Service.MayStopAndStart(ctx)
	case !r.Spec.Traits().Sandboxed:
		return errs.New(errs.Refused, "no service manager of this host knows how to start workload %s", w.Name).WithNext("move it live")
	}
	return errs.Wrap(drivers.For(r.Spec).Lifecycle.CheckAgain(ctx, h.here, &next), "it could not start again here after a rollback")
}

// AcquireCold implements tree.Host.
func (h *Host) AcquireCold(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (tree.SourceTree, error) {
	return h.acquire(ctx, name, epoch, id, &records.Cold{})
}

// mayAcquire checks that this host can do its part in a move of r's tree. cold is nil for a live one.
func (h *Host) mayAcquire(ctx context.Context, r records.Record, cold *records.Cold) error {
	if cold == nil {
		return h.cfg.Fit()
	}
	return h.MayMoveCold(ctx, workload.Status{Name: r.Spec.Name, Spec: r.Spec, Pid: r.Pid})
}

// files lists the directories that go with the tree. A cold move takes only those that a restart would keep.
func (l *sourceTree) files() files.List {
	r := l.rec
	if r.Cold != nil {
		r.Pid = 0 // whose private directories end with it
		r.Place.Volumes = slices.DeleteFunc(slices.Clone(r.Place.Volumes), func(v volumes.Volume) bool { return workerapi.Volatile(v.Volume) })
	}
	return l.driver.Inspector.Files(l.h.here, r)
}

// withStaying returns the discovered volumes of a move together with those that this host has and the move leaves behind.
func (l *sourceTree) withStaying(dirs []string) []string {
	if l.rec.Cold == nil {
		return dirs
	}
	kept := l.rec.Spec.Found()
	return slices.Concat(kept, slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return slices.Contains(kept, dir) }))
}

// change applies f to the record of the lent tree, saves that and returns it.
func (l *sourceTree) change(ctx context.Context, f func(*records.Record) error) (r records.Record, err error) {
	err = l.e.with(ctx, func() error {
		if r = l.h.record(l.e); r.Migration != l.id || r.Role != migration.Source || r.Cold == nil {
			return errs.New(errs.Conflict, "migration %s has no tree of workload %s any more", l.id, l.e.name)
		}
		if err := f(&r); err != nil {
			return err
		}
		return l.h.store.Put(r)
	})
	return r, err
}

// Stop implements tree.SourceProgram.
func (l *sourceTree) Stop(ctx context.Context, grace time.Duration) error {
	if s := l.rec.Service; s.Name != "" && l.h.record(l.e).Cold.NotBegun() { // others may have come to depend on it during the rounds
		if err := s.StopsAlone(ctx); err != nil {
			return err
		}
	}
	r, err := l.change(ctx, func(r *records.Record) error {
		switch {
		case !r.Cold.Stops.IsZero():
		case !lives(*r): // its restart policy decides, not this move
			return errs.New(errs.Conflict, "its tree has ended meanwhile").WithNext("drover show %s", l.e.name)
		default:
			r.ChangeCold(func(c *records.Cold) { c.Stops, c.Grace = time.Now().UTC(), grace })
		}
		return nil
	})
	if err != nil {
		return err
	}
	switch unclean, err := l.shutDown(ctx, r); {
	case err != nil:
		return err
	case unclean != "":
		return errs.New(errs.Failed, "it has not stopped cleanly (%s), so its files may lack what it has acknowledged", unclean).
			WithNext("%s; check its data, and repeat the move", r.Spec.WhereOutputIs("its host"))
	}
	if err := l.Fence(ctx); err != nil {
		return err
	}
	_, err = l.change(ctx, func(r *records.Record) error {
		r.ChangeCold(func(c *records.Cold) { c.Stopped = true })
		return nil
	})
	return err
}

// Resume implements tree.SourceProgram.
func (l *sourceTree) Resume(ctx context.Context, epoch migration.Epoch) error {
	r := l.h.record(l.e)
	if r.Migration != l.id || r.Role != migration.Source || r.Cold.NotBegun() {
		return l.Return(ctx, epoch)
	}
	unclean, err := l.shutDown(ctx, r)
	switch {
	case err != nil && ctx.Err() != nil:
		return errs.Wrap(err, "workload %s is still shutting down", l.e.name)
	case err != nil && lives(r):
		l.h.store.Change(l.e.name, func(r *records.Record) { r.StopPending = r.StopPending || r.Migration == l.id }) // Return saves it
		return l.Return(ctx, epoch)
	}
	if err := l.settle(ctx, func(r *records.Record) error { return l.startAgain(ctx, r, epoch, unclean) }, "start again"); err != nil {
		return err
	}
	began := time.Now()
	l.h.giveBack(l.e)
	if r.Service.Name != "" || !l.h.cfg.Leased(l.e.name) { // else it starts when the record knows of its end
		soon, cancel := context.WithTimeout(ctx, resumeWithin)
		defer cancel()
		l.h.awaitStart(soon, l.e, nil, began)
	}
	return nil
}

// startAgain notes that r's tree has ended, and that another is due unless the workload lives elsewhere by now. unclean
// says what was wrong with its stop.
func (l *sourceTree) startAgain(ctx context.Context, r *records.Record, epoch migration.Epoch, unclean string) error {
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	abandoned := r.IsAbandoned()
	r.Epoch = epoch
	r.DropAdded()
	r.Exited = time.Now().UTC()
	r.Apply(l.h.boot, restart.ColdRolledBack{Now: r.Exited, StopFailure: unclean, Abandoned: abandoned})
	return l.h.clearAfter(ctx, *r)
}

// signalRoot sends a signal to the root of r's tree, unless that has ended.
func signalRoot(r records.Record, sig unix.Signal) error {
	fd, err := unix.PidfdOpen(r.Pid, 0)
	if err != nil {
		return nil // it has ended
	}
	defer unix.Close(fd)
	if !resources.SameProcess(r.Pid, r.Birth) {
		return nil
	}
	if err := errs.Except(unix.PidfdSendSignal(fd, sig, nil, 0), unix.ESRCH); err != nil {
		return errs.New(errs.Forbidden, "signal the root of workload %s, pid %d: %w", r.Spec.Name, r.Pid, err).WithNext("give the worker CAP_KILL")
	}
	return nil
}
