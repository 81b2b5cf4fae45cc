package track

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// method is a way to have the kernel record a process's writes.
type method interface {
	name() string
	// attach starts to watch a process. inTree reports whether a pid is still the tree's.
	attach(ctx context.Context, pid int, inTree func(pid int) bool, st *RoundStats) (watcher, error)
	// temporary reports whether attach may succeed in the next round after this error.
	temporary(error) bool
	// checkUnwatched returns an error if the method has left something in a frozen process that it does not watch.
	checkUnwatched(pid int) error
	// endRound frees what only a round needs.
	endRound()
}

// watcher follows the writes of one process. Its methods return errOtherMemory once the process has called execve(2).
type watcher interface {
	// emitChanges passes the pages that may have changed since the last call to r.
	emitChanges(ctx context.Context, maps []mapping, r *reader, st *RoundStats) error
	// unchanged returns the sorted ranges that certainly still hold what emitChanges last emitted, and fills in the
	// state. The process must be frozen. Only anonymous mappings qualify, because only the program writes to them.
	unchanged() ([]span, error)
	state() *watchState
	close()
}

// exactTracker makes the rounds of a method. It hashes shared memory, and the processes that cannot be watched.
type exactTracker struct {
	method  method
	tree    engine.Tree
	log     *slog.Logger
	buf     []byte
	hasher  *hasher
	watched map[int]watcher // by pid on this host
	refused map[int]error   // processes that are hashed instead, and why
	dropped []image.Space   // since the last round's end
}

func newExact(t engine.Tree, m method, log *slog.Logger) *exactTracker {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &exactTracker{method: m, tree: t, log: log, buf: make([]byte, readPages*image.PageSize), hasher: newHasher(), watched: map[int]watcher{}, refused: map[int]error{}}
}

func (w *exactTracker) Name() string { return w.method.name() }

func (w *exactTracker) Close() error {
	for pid := range w.watched {
		w.drop(pid)
	}
	w.hasher.close()
	return nil
}

func (w *exactTracker) drop(pid int) {
	if one := w.watched[pid]; one != nil {
		one.close()
		w.dropped = append(w.dropped, one.state().space)
	}
	delete(w.watched, pid)
}

func (w *exactTracker) Round(ctx context.Context, emit func(image.Space, uint64, []byte) error) (RoundStats, error) {
	st := RoundStats{Tracker: w.Name()}
	begin := time.Now()
	defer w.method.endRound()
	err := w.round(ctx, emit, &st)
	st.Took = time.Since(begin)
	if err != nil {
		_ = w.Close() // pages may be protected but not emitted, so the next round must start over
		w.hasher = newHasher()
	}
	return st, err
}

func (w *exactTracker) round(ctx context.Context, emit func(image.Space, uint64, []byte) error, st *RoundStats) error {
	pids, err := w.follow(ctx, st)
	if err != nil {
		return err
	}
	out := &emitter{emit: emit}
	pass := w.hasher.pass(out.hand, st)
	shared := Shared{}
	r := &reader{emit: out.hand, buf: w.buf}
	for _, pid := range pids {
		err := w.scanProcess(ctx, pid, r, pass, shared, st)
		switch {
		case out.failed != nil:
			return out.failed
		case ctx.Err() != nil:
			return ctx.Err()
		case gone(err):
			continue // its pages are no longer needed, or the next round emits them all
		case err != nil:
			return fmt.Errorf("read memory of pid %d: %w", pid, err)
		}
		st.Processes++
	}
	// a cgroup can appear empty during execve(2)
	if st.Processes == 0 && !slices.ContainsFunc(append(pids, w.tree.Pid), alive) {
		return fmt.Errorf("track pid %d: %w", w.tree.Pid, engine.ErrGone)
	}
	if err := shared.hash(ctx, pass); err != nil {
		return fmt.Errorf("read shared memory: %w", err)
	}
	st.Gone = w.gone(pass.end())
	if len(w.watched) == 0 {
		st.Tracker = "hash"
	}
	for pid, why := range w.refused {
		st.Fallback = fmt.Sprintf("%d of %d processes are hashed: pid %d: %s", len(w.refused), st.Processes, pid, why)
	}
	return nil
}

// gone returns the spaces that are neither hashed nor watched any more.
func (w *exactTracker) gone(unhashed []image.Space) []image.Space {
	gone := slices.Concat(unhashed, w.dropped)
	w.dropped = nil
	return slices.DeleteFunc(gone, func(s image.Space) bool {
		for _, one := range w.watched {
			if one.state().space == s {
				return true
			}
		}
		return w.hasher.seen[s] != nil
	})
}

// scanProcess does one process's part of a round.
func (w *exactTracker) scanProcess(ctx context.Context, pid int, r *reader, pass *pass, shared Shared, st *RoundStats) error {
	for range 2 {
		one := w.watched[pid]
		if one == nil {
			break
		}
		maps, err := one.state().process.maps()
		if err == nil {
			shared.add(pid, maps)
			err = one.emitChanges(ctx, maps, r, st)
		}
		if err == nil {
			st.Mappings += uint64(len(maps))
			return nil
		}
		w.drop(pid)
		switch {
		case ctx.Err() != nil || r.failed:
			return err
		case errors.Is(err, errOtherMemory):
			err = w.attach(ctx, pid, st)
		}
		if err != nil && ctx.Err() == nil && !gone(err) {
			w.fallBackToHash(pid, err)
		}
	}
	if w.refused[pid] == nil { // it exited, shares its parent's memory, or keeps calling execve
		return unix.ESRCH
	}
	return hashProcess(ctx, pid, pass, shared)
}

// fallBackToHash hashes a process from now on instead of watching it.
func (w *exactTracker) fallBackToHash(pid int, why error) {
	w.log.Warn("cannot track a process's writes; hashing its pages instead", "pid", pid, "error", why)
	w.refused[pid] = why
}

func (w *exactTracker) Changed(ctx context.Context) (*Changes, error) {
	begin := time.Now()
	c := &Changes{same: map[image.Space][]span{}, pieces: Shared{}, hasher: w.hasher, buf: w.buf, stats: RoundStats{Tracker: w.Name()}}
	pids := proc.Tree(w.tree.Pid, w.tree.Cgroup)
	clean, err := parallel.Map(pids, func(pid int) ([]span, error) { return w.unchanged(ctx, pid) })
	if err != nil {
		return nil, err
	}
	for i, pid := range pids {
		if one := w.watched[pid]; one != nil {
			c.add(one.state().space, clean[i], one.state().process.pages())
			c.watched = append(c.watched, one.state())
		}
		c.pieces.add(pid, w.frozenMaps(pid))
	}
	if c.stats.Processes = len(pids); len(pids) == 0 {
		return nil, errs.New(errs.Failed, "track pid %d: %w", w.tree.Pid, engine.ErrGone)
	}
	c.stats.Took = time.Since(begin)
	return c, nil
}

// frozenMaps returns a process's mappings, if possible those that unchanged has read. One that has ended has none.
func (w *exactTracker) frozenMaps(pid int) []mapping {
	if one := w.watched[pid]; one != nil && one.state().frozen != nil {
		return one.state().frozen
	}
	maps, _ := (&process{pid: pid}).maps()
	return maps
}

// unchanged returns a process's ranges that still hold what was last emitted, or none if that is unknown.
func (w *exactTracker) unchanged(ctx context.Context, pid int) ([]span, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	one := w.watched[pid]
	if one == nil {
		return nil, w.method.checkUnwatched(pid)
	}
	same, err := one.unchanged()
	if err != nil && !errors.Is(err, errOtherMemory) && !gone(err) {
		w.log.Warn("cannot find a process's unchanged pages; treating all as changed", "pid", pid, "error", err)
	}
	return same, nil
}
