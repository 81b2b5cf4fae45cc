package workloads

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"drover/engine"
	"drover/engine/track"
	"drover/engine/track/inject"
	"drover/internal/errs"
	"drover/internal/linux/resume"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/internal/driver"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/hooks/treestate"
	"drover/worker/internal/host/hostmounts"
	"drover/worker/internal/keeper"
	"drover/worker/internal/network/inflight"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree"
	"drover/worker/internal/tree/cgroup"
)

var _ tree.Host = (*Host)(nil)

// sourceTree implements tree.SourceTree.
type sourceTree struct {
	h      *Host
	e      *entry
	id     migration.ID
	rec    records.Record // as it was lent
	driver driver.Driver
	client *keeper.Client
	opts   engine.Options
	hold   engine.Hold
}

// Acquire implements tree.Host. It is idempotent for the same migration.
func (h *Host) Acquire(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (tree.SourceTree, error) {
	return h.acquire(ctx, name, epoch, id, nil)
}

// acquire is Acquire, for a cold move unless cold is nil.
func (h *Host) acquire(ctx context.Context, name string, epoch migration.Epoch, id migration.ID, cold *records.Cold) (tree.SourceTree, error) {
	if err := id.Valid(); err != nil {
		return nil, err
	}
	e, err := h.known(name)
	if err != nil {
		return nil, err
	}
	done, err := e.take(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	r := h.record(e)
	if err := r.NotOlder(epoch); err != nil {
		return nil, err
	}
	if r.Migration == id && r.Role == migration.Source {
		return h.sourceOf(ctx, e, r)
	}
	if err := r.MayChange("move"); err != nil {
		return nil, err
	}
	if r.State != workload.Running && r.State != workload.Stopped {
		return nil, errs.New(errs.Conflict, "workload %s is %s: there is no tree to move", name, r.State).WithNext("see `drover show %s`", name)
	}
	if err := h.mayAcquire(ctx, r, cold); err != nil {
		return nil, errs.New(errs.KindOf(err), "move workload %s: %w", name, err)
	}
	if err := h.releaseOutput(e); err != nil { // no points are taken during a migration
		return nil, err
	}
	if r, err = h.mayDump(ctx, e); err != nil {
		return nil, err
	}
	if r.State == workload.Running {
		r.KeepStopped = resources.StoppedIn(r.Pids())
	}
	if err := drivers.For(r.Spec).Source.Refresh(ctx, &r); err != nil {
		return nil, err
	}
	r.Before, r.State, r.Migration, r.Role, r.Epoch = r.State, workload.Migrating, id, migration.Source, epoch
	r.Cold, r.Service.Cold = cold, cold != nil
	l, err := h.sourceOf(ctx, e, r)
	if err != nil {
		return nil, err
	}
	if err := h.store.Put(r); err != nil {
		return nil, err
	}
	return l, nil
}

// sourceOf builds a sourceTree from r, with its dump options and its keeper's hold.
func (h *Host) sourceOf(ctx context.Context, e *entry, r records.Record) (*sourceTree, error) {
	l := &sourceTree{h: h, e: e, id: r.Migration, rec: r, driver: drivers.For(r.Spec), client: h.here.Keeper(e.name)}
	if r.Cold != nil && r.IsSource() {
		return l, nil
	}
	if _, err := h.here.Spawn(ctx, r.Spec, r.Place); err != nil {
		return nil, err
	}
	var err error
	if l.hold, err = l.client.HoldOf(ctx, false); err != nil {
		return nil, errs.New(errs.KindOf(err), "ask the keeper of workload %s: %w", e.name, err)
	}
	if l.opts, err = h.dumpOptions(ctx, r); err != nil {
		return nil, err
	}
	return l, nil
}

func (l *sourceTree) Process() tree.SourceProcess     { return l }
func (l *sourceTree) Files() tree.SourceFiles         { return l }
func (l *sourceTree) Network() tree.SourceNetwork     { return l }
func (l *sourceTree) Container() tree.SourceContainer { return l }
func (l *sourceTree) Program() tree.SourceProgram     { return l }

func (l *sourceTree) Tree() engine.Tree { return l.driver.Inspector.Trees(l.rec)[0] }
func (l *sourceTree) Hold() engine.Hold { return l.hold }

func (l *sourceTree) Engine() engine.Engine { return l.h.dumper(l.client, l.rec) }

func (l *sourceTree) Options() engine.Options {
	l.h.mu.Lock()
	defer l.h.mu.Unlock()
	opts := l.opts
	if o := l.e.outgoing; o != nil {
		opts.External = treestate.Merge(opts.External, slices.Concat(o.sender.External(), o.programs.External()))
	}
	if seen, err := hostmounts.Of(l.rec.Spec, l.rec.Pid); err == nil { // it may have mounted or unmounted something since it was lent
		opts.External = treestate.Merge(opts.External, hostmounts.External(seen))
	}
	return opts
}

func (l *sourceTree) group() cgroup.Group { return cgroup.Group(l.rec.Place.Cgroup) }

func (l *sourceTree) Freeze(ctx context.Context) error {
	if err := l.group().Freeze(ctx); err != nil {
		return err
	}
	return l.showState(ctx, workload.HeldState)
}

func (l *sourceTree) Thaw(ctx context.Context) error {
	if err := l.client.Undo(ctx, l.Tree()); err != nil {
		return err
	}
	return l.showState(ctx, workload.Migrating)
}

// Throttle implements tree.SourceProcess.
func (l *sourceTree) Throttle() (tree.Throttle, error) {
	if !inject.Supported {
		return cgroup.NewThrottle(l.group())
	}
	return cgroup.NewResumingThrottle(l.group(), resume.New(keeper.StartInjector, l.h.log))
}

// Unthrottle implements tree.SourceProcess.
func (l *sourceTree) Unthrottle(before string) error { return l.group().Unthrottle(before) }

// showState changes a source tree's state in memory only. That avoids an fsync in the blackout; a restarted worker
// reads the state from the cgroup.
func (l *sourceTree) showState(_ context.Context, s workload.State) error {
	l.h.store.Change(l.e.name, func(r *records.Record) {
		if r.Migration == l.id && r.Role == migration.Source && r.Alive() {
			r.State = s
		}
	})
	return nil
}

func (l *sourceTree) Fence(ctx context.Context) error { return l.h.here.Address(l.rec.Spec).Fence(ctx) }

// Unfence implements tree.SourceNetwork. An abandoned tree stays fenced, because its address is another host's by now.
func (l *sourceTree) Unfence(ctx context.Context) error {
	if l.h.record(l.e).IsAbandoned() {
		return nil
	}
	address := l.h.here.Address(l.rec.Spec)
	if path := address.NetNS(); path != "" && !lives(l.rec) {
		// A rollback removes an ended tree's network before it writes the record. It is repeated if that fails.
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	return address.Publish(ctx)
}

// Return implements tree.SourceTree. Any hold must have been ended, or the tree would run while CRIU is still attached.
func (l *sourceTree) Return(ctx context.Context, epoch migration.Epoch) error {
	defer l.h.giveBack(l.e)
	return l.settle(ctx, func(r *records.Record) error {
		if err := r.NotOlder(epoch); err != nil {
			return err
		}
		abandoned := r.IsAbandoned()
		r.Epoch, r.State = epoch, r.Before
		if !abandoned {
			r.Service.MarkReturn()
		}
		r.DropAdded()
		s, err := l.client.State(ctx)
		if err == nil && s.Exited && s.Pid == r.Pid || err != nil && resources.GonePid(r.Pid) {
			if abandoned {
				r.GiveUp()
			}
			l.h.ended(ctx, r, s, true)
			return l.h.clearAfter(ctx, *r)
		}
		if err := l.Unfence(ctx); err != nil {
			return err
		}
		if err := l.client.Undo(ctx, r.Tree()); err != nil {
			return err
		}
		if abandoned {
			if err := l.group().Freeze(ctx); err != nil {
				return err
			}
		}
		l.h.here.SweepPrograms(ctx, *r)
		return l.client.Forget(ctx)
	}, "give back")
}

// Leave implements tree.SourceTree. It advances the epoch by one, as the verdict did.
func (l *sourceTree) Leave(ctx context.Context, final migration.FinalState) error {
	return l.settle(ctx, func(r *records.Record) error {
		if !r.Service.Disarmed || r.Service.Cold { // its migration was begun by an earlier release, or has kept its commands
			r.Service.Cold = false
			if err := l.h.disarm(ctx, r, false); err != nil {
				return err
			}
		}
		if final == migration.Stopped {
			if err := l.h.here.Address(r.Spec).Withdraw(ctx); err != nil {
				return err
			}
			if err := l.h.recordNetworkLock(r); err != nil {
				return err
			}
			if err := l.h.store.Put(*r); err != nil { // save the lock's name before Forget loses it
				return err
			}
			if err := l.client.Forget(ctx); err != nil {
				return err
			}
			r.Epoch, r.State = r.Epoch+1, workload.Fenced
			// The tree is stopped by a signal, so it no longer needs the freezer.
			return l.group().Thaw(ctx)
		}
		if err := l.h.unlockDead(ctx, l.client, *r); err != nil {
			return err
		}
		l.h.here.CacheRoot(*r)
		if err := l.h.remove(ctx, *r, resources.MoveAway); err != nil {
			return err
		}
		l.h.retireFiles(ctx, *r)
		*r = r.Left(r.Epoch + 1)
		return nil
	}, "leave")
}

// settle ends the loan by applying f to the record. Later calls do nothing.
func (l *sourceTree) settle(ctx context.Context, f func(*records.Record) error, what string) error {
	done, err := l.e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := l.h.record(l.e)
	if r.Migration != l.id || r.Role != migration.Source {
		return nil
	}
	if err := f(&r); err != nil {
		return errs.New(errs.KindOf(err), "%s workload %s: %w", what, l.e.name, err)
	}
	r.Migration, r.Role, r.Before = "", "", ""
	r.Added, r.Cold, r.Service.Cold = 0, nil, false
	l.h.mu.Lock()
	l.e.outgoing.close()
	l.e.outgoing = nil
	l.h.mu.Unlock()
	return l.h.store.Put(r)
}

// Find implements tree.Host. While it fails, the workload's status shows the reason.
func (h *Host) Find(ctx context.Context, id migration.ID) (tree.SourceTree, tree.Reservation, error) {
	found := h.moved(id)
	if found == nil || h.record(found).Boot != h.boot {
		return nil, nil, errs.New(errs.NotFound, "migration %s has no tree on this host", id)
	}
	l, s, err := h.foundOf(ctx, found, h.record(found))
	if err == nil {
		h.setTrouble(found, "")
		return l, s, nil
	}
	why := errs.New(errs.KindOf(err), "find out what the keeper of workload %s holds: %w", found.name, err)
	if why.Next == "" {
		why = why.WithNext("see whether its process, `drover keeper run %s`, is stopped (SIGCONT lets it run) or starved", h.here.KeeperDir(found.name))
	}
	h.setTrouble(found, fmt.Sprintf("migration %s waits, and this is tried again: %s: %s", id, why, why.Next))
	return nil, nil, why
}

// Parts implements tree.Host.
func (h *Host) Parts(ctx context.Context) (all []tree.Part) {
	for _, r := range h.store.All() {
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
func (h *Host) moved(id migration.ID) *entry {
	for _, r := range h.store.All() {
		if id != "" && r.Migration == id {
			return h.entry(r.Spec.Name)
		}
	}
	return nil
}

func (h *Host) foundOf(ctx context.Context, e *entry, r records.Record) (tree.SourceTree, tree.Reservation, error) {
	if r.Role == migration.Source {
		l, err := h.sourceOf(ctx, e, r)
		return l, nil, err
	}
	s, err := h.reservationOf(ctx, e, r)
	return nil, s, err
}

// Memory implements tree.SourceProcess.
func (l *sourceTree) Memory() (tree.Memory, error) { return track.OpenStill(l.Tree()) }

// Shut implements tree.SourceNetwork.
func (l *sourceTree) Shut() tree.Gate {
	return l.h.shut(l.rec, l.rec.Spec.Address == "", inflight.Bridged{})
}

// ShutInSet implements tree.SourceNetwork.
func (l *sourceTree) ShutInSet(b inflight.Bridged) tree.Gate { return l.h.shut(l.rec, false, b) }

// Committed implements tree.SourceNetwork.
func (l *sourceTree) Committed() error { return l.driver.Source.Committed(l.rec) }

// TakeBack implements tree.SourceNetwork.
func (l *sourceTree) TakeBack() error { return l.driver.Source.TakeBack(l.rec) }

// Paused implements tree.SourceTree.
func (l *sourceTree) Paused() bool { return l.rec.Before == workload.Stopped }

// retireFiles calls Driver.Retire on the source of a move. A failure is only logged.
func (h *Host) retireFiles(ctx context.Context, r records.Record) {
	if r.Role != migration.Source {
		return
	}
	if err := drivers.For(r.Spec).Guard.Retire(ctx, r); err != nil {
		h.log.Error("the files of a unit or a compose project stay, although its container has left", "workload", r.Spec.Name,
			"unit", r.Service.Unit, "error", err, "next", "remove them before `drover rm WORKLOAD`, or a boot starts it here")
	}
}
