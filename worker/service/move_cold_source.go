package service

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/records"
)

// The source of a cold move stays Migrating after its tree has ended, so nothing starts another until the verdict.

const (
	// coldPoll is how often a cold move checks a program that stops or starts. There is no event to wait for.
	coldPoll = 10 * time.Millisecond
	// slowPoll is the longest interval between two checks of a program that starts.
	slowPoll = 100 * time.Millisecond
	// resumeWithin is how long a rollback waits for the next tree.
	resumeWithin = 30 * time.Second
)

// MayMoveCold fails if a workload's tree could not be stopped and started again on this host. It changes nothing.
func (h *Host) MayMoveCold(ctx context.Context, w workload.Status) error {
	if err := w.Spec.MayStartAnew(); err != nil {
		return err
	}
	r := h.here.Store.Get(w.Name)
	if !r.Alive() || r.Pid != w.Pid { // it is not adopted yet
		return nil
	}
	if r.State == workload.Stopped {
		return errs.New(errs.Refused, "service %s is stopped by a signal, and cannot shut down", w.Name).WithNext("drover continue %s", w.Name)
	}
	next := r.Next(h.boot)
	switch {
	case r.Service.Name != "":
		return r.Service.MayStopAndStart(ctx)
	case !r.Spec.Traits().Sandboxed:
		return errs.New(errs.Refused, "no manager on this host knows how to start service %s", w.Name).WithNext("move it live")
	}
	return errs.Wrap(h.driver(r.Spec).Lifecycle.CheckAgain(ctx, h.here, &next), "it could not start again here after a rollback")
}

// AcquireCold is Acquire for a cold move. It fails if this host could not start the workload again.
func (h *Host) AcquireCold(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (*Source, error) {
	return h.acquireFor(ctx, name, epoch, id, &records.Cold{})
}

// mayAcquire checks that this host can do its part in a move of r's tree. cold is nil for a live one.
func (svc *Service) mayAcquire(ctx context.Context, r records.Record, cold *records.Cold) error {
	if cold == nil {
		return cmp.Or(svc.host.cfg.Fit(), svc.host.here.Keeper(r.Spec.Name).MayDump(ctx, r.Watched()))
	}
	err := svc.host.MayMoveCold(ctx, workload.Status{Name: r.Spec.Name, Spec: r.Spec, Pid: r.Pid})
	if errors.As(err, new(*supervisor.DependentsError)) { // they may be members of its set; Stop checks that they have stopped
		return nil
	}
	return err
}

// files lists the directories that go with the tree. A cold move takes only those that a restart would keep.
func (src *Source) files() files.List {
	r := src.record
	if r.Cold != nil {
		r.Pid = 0 // leaves out the process's private directories, which end with it
		r.Place.Volumes = slices.DeleteFunc(slices.Clone(r.Place.Volumes), func(v volumes.Volume) bool { return workerapi.Volatile(v.Volume) })
	}
	return src.driver.Inspector.Files(src.svc.host.here, r)
}

// withStaying returns the discovered volumes of a move together with those that this host has and the move leaves
// behind. It fails if that changes the order of those that move: the target knows each by its position.
func (src *Source) withStaying(dirs []string) ([]string, error) {
	if src.record.Cold == nil {
		return dirs, nil
	}
	kept := src.record.Spec.Found()
	all := slices.Concat(kept, slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return slices.Contains(kept, dir) }))
	stays := func(dir string) bool { return workerapi.Volatile(workload.Volume{Host: dir, Found: true}) }
	if !slices.Equal(slices.DeleteFunc(slices.Clone(all), stays), dirs) {
		return nil, errs.New(errs.Conflict, "service %s has the directories %v, and is to move with %v", src.record.Spec.Name, kept, dirs).WithNext("try again")
	}
	return all, nil
}

// change applies f to the record of the acquired tree, saves that and returns it.
func (src *Source) change(ctx context.Context, f func(*records.Record) error) (r records.Record, err error) {
	err = src.svc.withLock(ctx, func() error {
		r = src.svc.Record()
		if r.Migration != src.id || r.Role != migration.Source || r.Cold == nil {
			return errs.New(errs.Conflict, "migration %s has no copy of service %s any more", src.id, src.svc.Name)
		}
		if err := f(&r); err != nil {
			return err
		}
		return src.svc.host.here.Store.Put(r)
	})
	return r, err
}

// Stop asks the program to shut down, and waits until no process is left. Nothing starts the
// program here until Resume. Stop fails unless the program has ended cleanly within grace (0 selects a default),
// and never kills its root process.
func (src *Source) Stop(ctx context.Context, grace time.Duration) error {
	// other units may have come to depend on it while its files were copied
	if s := src.record.Service; s.Name != "" && src.svc.Record().Cold.NotBegun() {
		if err := s.StopsAlone(ctx); err != nil {
			return err
		}
	}
	r, err := src.change(ctx, func(r *records.Record) error {
		switch {
		case !r.Cold.Stops.IsZero():
		case !rootLives(*r): // its restart policy decides, not this move
			return errs.New(errs.Conflict, "it has ended meanwhile").WithNext("drover show %s", src.svc.Name)
		default:
			r.ChangeCold(func(c *records.Cold) { c.Stops, c.Grace = time.Now().UTC(), grace })
		}
		return nil
	})
	if err != nil {
		return err
	}
	switch unclean, err := src.shutDown(ctx, r); {
	case err != nil:
		return err
	case unclean != "":
		return errs.New(errs.Failed, "it has not stopped cleanly (%s), so its files may lack what it has acknowledged", unclean).
			WithNext("%s; check its data, and repeat the move", r.Spec.WhereOutputIs("its host"))
	}
	_, err = src.change(ctx, func(r *records.Record) error {
		r.ChangeCold(func(c *records.Cold) { c.Stopped = true })
		return nil
	})
	return err
}

// Resume rolls a cold move back, and is called instead of Source.Return. If Stop was begun, it is completed,
// and a program that has ended is started again.
func (src *Source) Resume(ctx context.Context, epoch migration.Epoch) error {
	r := src.svc.Record()
	if r.Migration != src.id || r.Role != migration.Source || r.Cold.NotBegun() {
		return src.Return(ctx, epoch)
	}
	src.kept.close()
	unclean, err := src.shutDown(ctx, r)
	switch {
	case err != nil && ctx.Err() != nil:
		return errs.Wrap(err, "service %s is still shutting down", src.svc.Name)
	case err != nil && rootLives(r):
		// Return saves it
		src.svc.host.here.Store.Change(src.svc.Name, func(r *records.Record) { r.StopPending = r.StopPending || r.Migration == src.id })
		return src.Return(ctx, epoch)
	}
	if err := src.settle(ctx, func(r *records.Record) error { return src.startAgain(ctx, r, epoch, unclean) }, "start again"); err != nil {
		return err
	}
	began := time.Now()
	src.svc.supervise()
	if r.Service.Name != "" || !src.svc.host.cfg.Leased(src.svc.Name) { // else it starts once the coordinators know of its end
		soon, cancel := context.WithTimeout(ctx, resumeWithin)
		defer cancel()
		src.svc.awaitStart(soon, nil, began)
	}
	return nil
}

// startAgain notes that r's tree has ended, and that another is due unless the workload lives elsewhere by now. unclean
// says what was wrong with its stop.
func (src *Source) startAgain(ctx context.Context, r *records.Record, epoch migration.Epoch, unclean string) error {
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	abandoned := r.IsAbandoned()
	r.Epoch = epoch
	r.DropAdded()
	r.Exited = time.Now().UTC()
	r.Apply(src.svc.host.boot, restart.ColdRolledBack{Now: r.Exited, StopFailure: unclean, Abandoned: abandoned})
	return src.svc.freeResources(ctx, *r)
}
