package service

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"drover/engine"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/driver"
	"drover/worker/host/mounts"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// Source is a service whose tree a move has acquired, on the host that it is to leave.
type Source struct {
	svc    *Service
	id     migration.ID
	record records.Record // as it was acquired
	driver driver.Driver
	keeper keeper.Keeper
	opts   engine.Options
	hold   engine.Hold
	kept   keptPackets
	checks atomic.Pointer[func()] // ends HoldChecks

	mu    sync.Mutex // guards extra
	extra extraFiles
}

// Acquire assigns a local workload's tree to a live move. Until the tree is returned, the workload is "migrating",
// and any other migration, stop or checkpoint fails with errs.Conflict.
//
// It is idempotent for the same migration.
func (h *Host) Acquire(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (*Source, error) {
	return h.acquireFor(ctx, name, epoch, id, nil)
}

// acquireFor is Acquire, for a cold move unless cold is nil.
func (h *Host) acquireFor(
	ctx context.Context, name string, epoch migration.Epoch, id migration.ID, cold *records.Cold,
) (*Source, error) {
	if err := id.Valid(); err != nil {
		return nil, err
	}
	svc, err := h.listed(name)
	if err != nil {
		return nil, err
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	r := svc.Record()
	if err := r.NotOlder(epoch); err != nil {
		return nil, err
	}
	if r.Migration == id && r.Role == migration.Source {
		return svc.sourceOf(ctx, r)
	}
	if err := r.MayChange("move"); err != nil {
		return nil, err
	}
	if r.State != workload.Running && r.State != workload.Stopped {
		return nil, errs.New(errs.Conflict, "service %s is %s: there are no processes to move", name, r.State).WithNext("see `drover show %s`", name)
	}
	if err := svc.mayAcquire(ctx, r, cold); err != nil {
		return nil, errs.New(errs.KindOf(err), "move service %s: %w", name, err)
	}
	if err := svc.releaseOutputLocked(); err != nil { // no points are taken during a migration
		return nil, err
	}
	if r, err = svc.prepareDumpLocked(ctx, "move"); err != nil {
		return nil, err
	}
	if r.State == workload.Running {
		r.KeepStopped = resources.StoppedIn(r.Pids())
	}
	if err := h.driver(r.Spec).Source.Refresh(ctx, &r); err != nil {
		return nil, err
	}
	r.Before = r.State
	r.State = workload.Migrating
	r.Migration = id
	r.Role = migration.Source
	r.Epoch = epoch
	r.Cold = cold
	r.Service.Cold = cold != nil
	src, err := svc.sourceOf(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := h.here.Store.Put(r); err != nil {
		return nil, err
	}
	return src, nil
}

// sourceOf builds a Source from r, with its dump options and its keeper's hold.
func (svc *Service) sourceOf(ctx context.Context, r records.Record) (*Source, error) {
	src := &Source{svc: svc, id: r.Migration, record: r, driver: svc.host.driver(r.Spec), keeper: svc.host.here.Keeper(svc.Name).For(r.Migration)}
	if r.Cold != nil && r.IsSource() {
		return src, nil
	}
	if _, err := svc.host.here.Spawn(ctx, r.Spec, r.Place); err != nil {
		return nil, err
	}
	var err error
	if src.hold, err = src.keeper.HoldOf(ctx, false); err != nil {
		return nil, errs.New(errs.KindOf(err), "ask the keeper of service %s: %w", svc.Name, err)
	}
	if src.opts, err = svc.dumpOptions(ctx, r); err != nil {
		return nil, err
	}
	return src, nil
}

// Tree returns the workload's process tree.
func (src *Source) Tree() engine.Tree { return src.driver.Inspector.Trees(src.record)[0] }

// Hold returns the dump that the keeper still had when Host.Find found the source, or nil.
func (src *Source) Hold() engine.Hold { return src.hold }

// Engine returns the keeper's engine, with the hooks of the workload's driver around each dump.
func (src *Source) Engine() engine.Engine { return src.svc.dumpEngine(src.keeper, src.record) }

// Options returns the options for a dump of the tree as it is now.
func (src *Source) Options() engine.Options {
	opts := src.opts
	opts.External = driver.MergeExternal(opts.External, src.extras().programs.External())
	// it may have mounted or unmounted something since it was acquired
	if mounted, err := mounts.HostMountsOf(src.record.Spec, src.record.Pid); err == nil {
		opts.External = driver.MergeExternal(opts.External, mounts.ExternalHostMounts(mounted))
	}
	return opts
}

func (src *Source) group() cgroup.Group { return cgroup.Group(src.record.Place.Cgroup) }

// Freeze holds the dumped tree with its cgroup too, so that it stays still if CRIU dies.
func (src *Source) Freeze(ctx context.Context) error {
	if err := src.group().Freeze(ctx); err != nil {
		return err
	}
	return src.showState(ctx, workload.HeldState)
}

// Refreeze freezes a held tree again if somebody has thawed it, and reports whether that was so. It is cheap otherwise.
func (src *Source) Refreeze(ctx context.Context) (thawed bool, err error) {
	return cgroup.Group(src.Tree().Cgroup).Refreeze(ctx)
}

// Thaw lets the tree run again after a rollback, and undoes what a dead CRIU has left of its dump.
func (src *Source) Thaw(ctx context.Context) error {
	if err := src.keeper.Undo(ctx, src.Tree()); err != nil {
		return err
	}
	return src.showState(ctx, workload.Migrating)
}

// Throttle prepares to limit the running tree's CPU time; see cgroup.NewThrottle. Unthrottle removes a throttle
// that a dead worker left behind, but does not thaw the tree: Thaw does.
func (src *Source) Throttle() (keeper.Throttle, error) {
	return src.keeper.Throttle(src.Tree(), src.svc.host.log)
}

// Unthrottle removes a throttle that a dead worker has left. It does not thaw the tree: Thaw does.
func (src *Source) Unthrottle(before string) error { return src.keeper.Unthrottle(src.Tree(), before) }

// HoldChecks lets a running health check of a container end, and delays further ones until Return or Leave. Call it
// once, shortly before the freeze.
func (src *Source) HoldChecks(ctx context.Context) {
	release := src.driver.Inspector.HoldChecks(ctx, src.svc.host.log, src.record.Spec, src.record.Place.Cgroup)
	src.checks.Store(&release)
}

// releaseChecks undoes HoldChecks, if that was called.
func (src *Source) releaseChecks() {
	if release := src.checks.Swap(nil); release != nil {
		(*release)()
	}
}

// showState changes a source tree's state in memory only. That avoids an fsync in the pause; a restarted worker
// reads the state from the cgroup.
func (src *Source) showState(_ context.Context, s workload.State) error {
	src.svc.host.here.Store.Change(src.svc.Name, func(r *records.Record) {
		if r.Migration == src.id && r.Role == migration.Source && r.Alive() {
			r.State = s
		}
	})
	return nil
}

// Return undoes Host.Acquire: the workload continues here, at its old epoch or a reclaimed one.
//
// Any hold must have been ended, or the tree would run while CRIU is still attached.
func (src *Source) Return(ctx context.Context, epoch migration.Epoch) error {
	defer src.kept.close()
	defer src.svc.supervise()
	defer src.releaseChecks()
	return src.settle(ctx, func(r *records.Record) error {
		if err := r.NotOlder(epoch); err != nil {
			return err
		}
		abandoned := r.IsAbandoned()
		r.Epoch = epoch
		r.State = r.Before
		if !abandoned {
			r.Service.MarkReturn()
		}
		r.DropAdded()
		s, err := src.keeper.State(ctx)
		if err == nil && s.Exited && s.Pid == r.Pid || err != nil && resources.GonePid(r.Pid) {
			if abandoned {
				r.GiveUp()
			}
			src.svc.noteEnd(ctx, r, s, true)
			return src.svc.freeResources(ctx, *r)
		}
		if err := src.Unfence(ctx); err != nil {
			return err
		}
		if err := src.keeper.Undo(ctx, r.Tree()); err != nil {
			return err
		}
		if abandoned {
			if err := src.group().Freeze(ctx); err != nil {
				return err
			}
		}
		src.svc.host.here.SweepPrograms(ctx, *r)
		return src.keeper.Forget(ctx)
	}, "give back")
}

// Leave ends the workload here because it has moved. final is Dead (remove everything) or Stopped (keep it fenced).
//
// It advances the epoch by one, as the verdict did.
func (src *Source) Leave(ctx context.Context, final migration.FinalState) error {
	src.kept.close()
	src.releaseChecks()
	defer src.svc.host.servers.Update() // its clients that stay must reach no successor
	return src.settle(ctx, func(r *records.Record) error {
		src.svc.host.attached.Leaving(ctx, *r, src.id)
		src.svc.host.local.Leaving(r.Spec.Name)
		// An earlier release has begun its migration, the last attempt has failed, or a cold move has left the unit's stop
		// commands in place.
		if !r.Service.Disarmed || r.Service.Returns || r.Service.Cold {
			r.Service.Cold = false
			if err := src.svc.disarmLocked(ctx, r, false); err != nil {
				return err
			}
		}
		if final == migration.Stopped {
			if err := src.svc.host.here.Address(r.Spec).Withdraw(ctx); err != nil {
				return err
			}
			if err := src.svc.recordNetworkLock(r); err != nil {
				return err
			}
			if err := src.svc.host.here.Store.Put(*r); err != nil { // save the lock's name before Forget loses it
				return err
			}
			if err := src.keeper.Forget(ctx); err != nil {
				return err
			}
			r.Raise(r.Epoch + 1)
			r.State = workload.Fenced
			// The tree is stopped by a signal, so it no longer needs the freezer.
			return src.group().Thaw(ctx)
		}
		if err := src.svc.unlockDead(ctx, src.keeper, *r); err != nil {
			return err
		}
		src.svc.host.here.CacheRoot(*r)
		if err := src.svc.destroy(ctx, *r, resources.MoveAway); err != nil {
			return err
		}
		src.svc.retireFiles(ctx, *r)
		*r = r.Left(r.Epoch + 1)
		return nil
	}, "leave")
}

// Keep is Leave for a tree whose copy has died on the target. It leaves the tree held and fenced, until the
// coordinators remove or continue it. images is the migration's directory of images, which the hold still needs.
//
// The hold is neither committed nor aborted: the one would kill the tree, and the other
// would let it run.
func (src *Source) Keep(ctx context.Context, images string) error {
	src.kept.close()
	defer src.releaseChecks()
	err := src.settle(ctx, func(r *records.Record) error {
		src.svc.host.attached.Leaving(ctx, *r, src.id)
		src.svc.host.local.Leaving(r.Spec.Name)
		if err := src.group().Freeze(ctx); err != nil {
			return err
		}
		if err := src.svc.host.here.Address(r.Spec).Withdraw(ctx); err != nil {
			return err
		}
		if err := src.svc.recordNetworkLock(r); err != nil {
			return err
		}
		r.Raise(r.Epoch + 1)
		r.State = workload.Fenced
		r.Outlived = true
		r.Kept = &records.Kept{Migration: src.id, Until: time.Now().UTC().Add(migration.KeepSourceFor), Images: images}
		return nil
	}, "keep")
	if err != nil {
		return err
	}
	return src.svc.withLock(ctx, func() error { return src.svc.disarmFencedLocked(ctx) })
}

// settle ends the migration's claim on the tree, after f has changed the record. what names the step in an error. Later
// calls do nothing.
func (src *Source) settle(ctx context.Context, f func(*records.Record) error, what string) error {
	unlock, err := src.svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := src.svc.Record()
	if r.Migration != src.id || r.Role != migration.Source {
		return nil
	}
	if err := f(&r); err != nil {
		return errs.New(errs.KindOf(err), "%s service %s: %w", what, src.svc.Name, err)
	}
	r.Migration = ""
	r.Role = ""
	r.Before = ""
	r.Added = 0
	r.Cold = nil
	r.Service.Cold = false
	src.closeExtras()
	return src.svc.host.here.Store.Put(r)
}

// Memory opens the memory of a tree that is held by a lazy dump (engine.DumpRequest.Lazy). The caller closes it.
func (src *Source) Memory() (track.Memory, error) { return src.keeper.OpenMemory(src.Tree()) }

// Paused reports whether the tree was waiting for `drover continue` when it was acquired.
func (src *Source) Paused() bool { return src.record.Before == workload.Stopped }

// Disarm stops the service manager of an adopted tree from restarting it here, even after a reboot, and from
// killing it for being paused. The tree keeps running. Return undoes this; Leave does not. Idempotent.
func (src *Source) Disarm(ctx context.Context) error {
	unlock, err := src.svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := src.svc.Record()
	if r.Migration != src.id || r.Role != migration.Source {
		return errs.New(errs.Conflict, "migration %s has no copy of service %s any more", src.id, src.svc.Name)
	}
	if err := src.svc.disarmLocked(ctx, &r, false); err != nil {
		return err
	}
	return src.driver.Guard.BlockStarts(r)
}
