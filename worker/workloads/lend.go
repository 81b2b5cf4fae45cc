package workloads

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	"drover/engine"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	"drover/worker/cgroup"
	"drover/worker/keeper"
	"drover/worker/sight"
	"drover/worker/tree"
)

var _ tree.Host = (*Host)(nil)

// lent implements tree.SourceTree.
type lent struct {
	h      *Host
	e      *entry
	id     migration.ID
	rec    record // as it was lent
	client *keeper.Client
	opts   engine.Options
	hold   engine.Hold
	now    func() time.Time
}

// isLent reports whether a migration has r's tree as its source.
func (r record) isLent() bool {
	return r.Role == migration.Source && (r.State == workload.Migrating || r.State == workload.HeldState)
}

// Lend implements tree.Host. It is idempotent for the same migration.
func (h *Host) Lend(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (tree.SourceTree, error) {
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
	if err := r.notOlder(epoch); err != nil {
		return nil, err
	}
	if r.Migration == id && r.Role == migration.Source {
		return h.lentOf(ctx, e, r)
	}
	if err := r.mayChange("move"); err != nil {
		return nil, err
	}
	if r.State != workload.Running && r.State != workload.Stopped {
		return nil, errs.New(errs.Conflict, "workload %s is %s: there is no tree to move", name, r.State).WithNext("see `drover show %s`", name)
	}
	if err := h.cfg.Fit(); err != nil {
		return nil, errs.New(errs.KindOf(err), "move workload %s: %w", name, err)
	}
	if err := h.unplug(e); err != nil { // no points are taken during a migration
		return nil, err
	}
	if r, err = h.mayDump(ctx, e); err != nil {
		return nil, err
	}
	if r.State == workload.Running {
		pids, err := cgroup.Group(r.Place.Cgroup).Pids()
		if err != nil {
			return nil, err
		}
		r.KeepStopped = stoppedIn(pids)
	}
	if err := r.inspectContainer(ctx); err != nil {
		return nil, err
	}
	r.Before, r.State, r.Migration, r.Role, r.Epoch = r.State, workload.Migrating, id, migration.Source, epoch
	l, err := h.lentOf(ctx, e, r)
	if err != nil {
		return nil, err
	}
	if err := h.put(e, r); err != nil {
		return nil, err
	}
	return l, nil
}

// lentOf builds a lent from r, with its dump options and its keeper's hold.
func (h *Host) lentOf(ctx context.Context, e *entry, r record) (*lent, error) {
	l := &lent{h: h, e: e, id: r.Migration, rec: r, client: h.client(e.name), now: time.Now}
	if _, err := h.spawn(ctx, r.Spec, r.Place); err != nil {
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

// safeOptions are those that cost nothing where they are not needed.
var safeOptions = engine.Options{TCPEstablished: true, FileLocks: true, LinkRemap: true, GhostLimit: 64 << 20}

// withSafe adds safeOptions, because the tree may come to need them between the inspection and the dump.
func withSafe(o engine.Options) engine.Options {
	o.TCPEstablished, o.FileLocks, o.LinkRemap = !o.ClosedTCP, true, true
	o.GhostLimit = max(o.GhostLimit, safeOptions.GhostLimit)
	return o
}

// External mounts of a tree, by CRIU's keys.
const outputKey = "drover-output"

func volumeKey(i int) string { return "drover-volume-" + strconv.Itoa(i) }

// dumpOptions combines the options from inspecting the tree with those for the mounts and namespaces that drover set
// up.
func (h *Host) dumpOptions(ctx context.Context, r record) (engine.Options, error) {
	opts := safeOptions
	if err := r.Spec.OnlyMoves("checkpointed"); err != nil && r.Role != migration.Source {
		return opts, err
	}
	if h.cfg.Look != nil && !gonePid(r.Pid) {
		looked, _, err := h.cfg.Look(ctx, r.Spec, r.tree())
		if err != nil {
			return opts, errs.New(errs.KindOf(err), "look at workload %s: %w", r.Spec.Name, err)
		}
		opts = withSafe(looked)
	}
	if c := r.Place.Container; c != nil {
		external, err := c.External()
		if opts.External = merge(opts.External, external); !gonePid(r.Pid) {
			return opts, err
		}
	}
	if r.Spec.Kind != workload.Run {
		return opts, nil
	}
	opts.NoRing = r.Spec.NoIOUring && h.mayHideFilter(ctx, r)
	external := []string{"mnt[" + keeper.OutputInside + "]:" + outputKey}
	for i, v := range r.Place.mounted() {
		external = append(external, "mnt["+v.Inside+"]:"+volumeKey(i))
	}
	seen, err := sight.Of(r.Spec, r.Pid)
	if err != nil && !gonePid(r.Pid) {
		return opts, errs.New(errs.KindOf(err), "look at what workload %s has mounted: %w", r.Spec.Name, err)
	}
	external = append(external, sight.External(seen)...)
	if hasNetNS(r.Spec) {
		inode, err := netInode(r.Pid)
		if err == nil { // a tree that is gone has none, and is not dumped either
			external = append(external, fmt.Sprintf("net[%d]:%s", inode, netKey))
		}
	}
	copies, err := h.refreshPrograms(ctx, r)
	opts.External = merge(opts.External, append(external, copies...))
	return opts, err
}

// merge returns a followed by the elements of b that it lacks.
func merge(a, b []string) []string {
	all := append([]string(nil), a...)
	for _, s := range b {
		there := false
		for _, t := range all {
			there = there || s == t
		}
		if !there {
			all = append(all, s)
		}
	}
	return all
}

// netInode returns the inode by which CRIU identifies a process's network namespace.
func netInode(pid int) (uint64, error) {
	s, err := os.Readlink("/proc/" + strconv.Itoa(pid) + "/ns/net")
	if err != nil {
		return 0, err
	}
	var inode uint64
	if _, err := fmt.Sscanf(s, "net:[%d]", &inode); err != nil {
		return 0, err
	}
	return inode, nil
}

func (l *lent) Tree() engine.Tree { return l.rec.tree() }
func (l *lent) Hold() engine.Hold { return l.hold }

func (l *lent) Engine() engine.Engine {
	d := l.h.dumping(l.client, l.rec)
	if l.rec.Place.Container != nil {
		return containerDumper{d, l.rec}
	}
	return d
}

func (l *lent) Options() engine.Options {
	l.h.mu.Lock()
	defer l.h.mu.Unlock()
	opts := l.opts
	opts.External = merge(opts.External, l.e.inMemory.external())
	opts.External = merge(opts.External, l.e.supplied.programs.External())
	if seen, err := sight.Of(l.rec.Spec, l.rec.Pid); err == nil { // it may have mounted or unmounted something since it was lent
		opts.External = merge(opts.External, sight.External(seen))
	}
	return opts
}

func (l *lent) group() cgroup.Group { return cgroup.Group(l.rec.Place.Cgroup) }

func (l *lent) Freeze(ctx context.Context) error {
	if err := l.group().Freeze(ctx); err != nil {
		return err
	}
	return l.showState(ctx, workload.HeldState)
}

func (l *lent) Thaw(ctx context.Context) error {
	if err := l.client.Undo(ctx, l.Tree()); err != nil {
		return err
	}
	return l.showState(ctx, workload.Migrating)
}

// Throttle implements tree.SourceTree.
func (l *lent) Throttle() (tree.Throttle, error) { return cgroup.NewThrottle(l.group()) }

// Unthrottle implements tree.SourceTree.
func (l *lent) Unthrottle(before string) error { return l.group().Unthrottle(before) }

// showState changes a lent tree's state in memory only. That avoids an fsync in the blackout; a restarted worker reads
// the state from the cgroup.
func (l *lent) showState(_ context.Context, s workload.State) error {
	l.h.mu.Lock()
	defer l.h.mu.Unlock()
	if l.e.rec.Migration == l.id && l.e.rec.Role == migration.Source && l.e.rec.alive() {
		l.e.rec.State = s
	}
	return nil
}

func (l *lent) Fence(ctx context.Context) error { return l.h.fence(ctx, l.rec.Spec) }

// Unfence implements tree.SourceTree. An abandoned tree stays fenced, because its address is another host's by now.
func (l *lent) Unfence(ctx context.Context) error {
	if l.h.record(l.e).isAbandoned() {
		return nil
	}
	return l.h.unfence(ctx, l.rec.Spec)
}

// Return implements tree.SourceTree. Any hold must have been ended, or the tree would run while CRIU is still attached.
func (l *lent) Return(ctx context.Context, epoch migration.Epoch) error {
	defer l.h.giveBack(l.e)
	return l.settle(ctx, func(r *record) error {
		if err := r.notOlder(epoch); err != nil {
			return err
		}
		abandoned := r.isAbandoned()
		r.Epoch, r.State = epoch, r.Before
		if !abandoned {
			r.Service.returns()
		}
		r.dropAdded()
		s, err := l.client.State(ctx)
		if err == nil && s.Exited && s.Pid == r.Pid || err != nil && gonePid(r.Pid) {
			r.ended(s)
			return l.h.clearAfter(ctx, *r)
		}
		if err := l.Unfence(ctx); err != nil {
			return err
		}
		if err := l.client.Undo(ctx, r.tree()); err != nil {
			return err
		}
		if abandoned {
			if err := l.group().Freeze(ctx); err != nil {
				return err
			}
		}
		l.h.sweepPrograms(ctx, *r)
		return l.client.Forget(ctx)
	}, "give back")
}

// Leave implements tree.SourceTree. It advances the epoch by one, as the verdict did.
func (l *lent) Leave(ctx context.Context, final migration.FinalState) error {
	return l.settle(ctx, func(r *record) error {
		if !r.Service.Disarmed { // its migration was begun by an earlier release
			if err := l.h.disarm(ctx, l.e, r, false); err != nil {
				return err
			}
		}
		if final == migration.Stopped {
			if err := l.h.fence(ctx, r.Spec); err != nil {
				return err
			}
			if err := l.h.recordNetworkLock(r); err != nil {
				return err
			}
			if err := l.h.put(l.e, *r); err != nil { // save the lock's name before Forget loses it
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
		l.h.cacheRoot(*r)
		if err := l.h.tearDown(ctx, r.Spec, r.Place, moveAway); err != nil {
			return err
		}
		l.h.retireUnit(ctx, *r)
		*r = r.gone(r.Epoch + 1)
		return nil
	}, "leave")
}

// recordNetworkLock notes the network lock of a dump that left the tree stopped, and removes the lock of any earlier
// such dump. A dump that is undone removes only its own lock.
func (h *Host) recordNetworkLock(r *record) error {
	lock := h.client(r.Spec.Name).NetworkLock()
	if lock == "" || lock == r.Place.Lock { // this was done before
		return nil
	}
	if err := h.unlock(r.Spec, r.Place.Lock); err != nil {
		return err
	}
	r.Place.Lock = lock
	return nil
}

// unlockDead removes the network lock of a tree whose final state is dead. It removes the address and the processes
// first, because without the lock the host would reset the tree's connections.
func (h *Host) unlockDead(ctx context.Context, k *keeper.Client, r record) error {
	lock := k.NetworkLock()
	if lock == "" { // this was done before
		return nil
	}
	if err := h.disconnect(ctx, r.Spec); err != nil {
		return err
	}
	if err := cgroup.Group(r.Place.Cgroup).Kill(ctx); err != nil {
		return err
	}
	return h.unlock(r.Spec, lock)
}

// settle ends the loan by applying f to the record. Later calls do nothing.
func (l *lent) settle(ctx context.Context, f func(*record) error, what string) error {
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
	r.Added = 0
	l.h.mu.Lock()
	l.e.resetCarriedLocked("")
	l.h.mu.Unlock()
	return l.h.put(l.e, r)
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
		why = why.WithNext("see whether its process, `drover keeper run %s`, is stopped (SIGCONT lets it run) or starved", h.keeperDir(found.name))
	}
	h.setTrouble(found, fmt.Sprintf("migration %s waits, and this is tried again: %s: %s", id, why, why.Next))
	return nil, nil, why
}

// Parts implements tree.Host.
func (h *Host) Parts(ctx context.Context) (all []tree.Part) {
	h.mu.Lock()
	var records []record
	for _, e := range h.all {
		if e.rec.isLent() || e.rec.Role == migration.Target && e.rec.State == reserved {
			records = append(records, e.rec)
		}
	}
	h.mu.Unlock()
	for _, r := range records {
		p := tree.Part{Migration: r.Migration, Role: r.Role, Epoch: r.Epoch, Spec: r.Spec}
		if r.Role == migration.Source {
			p.Frozen = cgroup.Group(r.Place.Cgroup).Frozen()
		} else if s, err := h.client(r.Spec.Name).State(ctx); err == nil && !s.Exited {
			p.Pid = s.Pid
		}
		all = append(all, p)
	}
	return all
}

// moved returns the workload that the migration moves or has moved last, nil if there is none.
func (h *Host) moved(id migration.ID) *entry {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.all {
		if id != "" && e.rec.Migration == id {
			return e
		}
	}
	return nil
}

func (h *Host) foundOf(ctx context.Context, e *entry, r record) (tree.SourceTree, tree.Reservation, error) {
	if r.Role == migration.Source {
		l, err := h.lentOf(ctx, e, r)
		return l, nil, err
	}
	s, err := h.reservationOf(ctx, e, r)
	return nil, s, err
}

// Memory implements tree.SourceTree.
func (l *lent) Memory() (tree.Memory, error) { return track.OpenStill(l.Tree()) }
