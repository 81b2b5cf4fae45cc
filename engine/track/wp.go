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
	"drover/engine/track/inject"
	"drover/internal/errs"
	"drover/internal/linux/image"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// NewWP returns the tracker that has the kernel record writes. It sets up userfaultfd's asynchronous write protection
// once per process (see inject) and reads it with PAGEMAP_SCAN. ProbeWP must have succeeded.
//
// A round reads the written pages and scans for a few milliseconds per GiB. Close also takes a few milliseconds per GiB
// and does not stop the tree. Shared memory is hashed. So are processes that cannot be watched, which are logged and
// named in RoundStats.
//
// start starts an injector (inject.Start) when a round finds new processes. It is closed at the end of that round.
func NewWP(t engine.Tree, start func() (*inject.Injector, error), log *slog.Logger) Exact {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &wpTracker{tree: t, start: start, log: log, buf: make([]byte, readPages*image.PageSize), hasher: newHasher(), watched: map[int]*watch{}, refused: map[int]error{}}
}

type wpTracker struct {
	tree     engine.Tree
	start    func() (*inject.Injector, error)
	injector *inject.Injector // nil between rounds, and until one needs it
	log      *slog.Logger
	buf      []byte
	hasher   *hasher
	watched  map[int]*watch // by pid on this host
	refused  map[int]error  // processes that are hashed instead, and why
	dropped  []image.Space  // since the last round's end
}

func (w *wpTracker) Name() string { return "wp" }

func (w *wpTracker) Parent() string { return "" }

func (w *wpTracker) Close() error {
	for pid := range w.watched {
		w.drop(pid)
	}
	w.hasher.close()
	return nil
}

// closeInjector lets the injector exit.
func (w *wpTracker) closeInjector() {
	if w.injector != nil {
		w.injector.Close()
	}
	w.injector = nil
}

func (w *wpTracker) drop(pid int) {
	if one := w.watched[pid]; one != nil {
		one.close()
		w.dropped = append(w.dropped, one.space)
	}
	delete(w.watched, pid)
}

func (w *wpTracker) Round(ctx context.Context, emit func(image.Space, uint64, []byte) error) (RoundStats, error) {
	st := RoundStats{Tracker: w.Name()}
	begin := time.Now()
	defer w.closeInjector()
	err := w.round(ctx, emit, &st)
	st.Took = time.Since(begin)
	if err != nil {
		_ = w.Close() // pages may be protected but not emitted, so the next round must start over
		w.hasher = newHasher()
	}
	return st, err
}

func (w *wpTracker) round(ctx context.Context, emit func(image.Space, uint64, []byte) error, st *RoundStats) error {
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
func (w *wpTracker) gone(unhashed []image.Space) []image.Space {
	gone := slices.Concat(unhashed, w.dropped)
	w.dropped = nil
	return slices.DeleteFunc(gone, func(s image.Space) bool {
		for _, one := range w.watched {
			if one.space == s {
				return true
			}
		}
		return w.hasher.seen[s] != nil
	})
}

// scanProcess does one process's part of a round.
func (w *wpTracker) scanProcess(ctx context.Context, pid int, r *reader, pass *pass, shared Shared, st *RoundStats) error {
	for range 2 {
		one := w.watched[pid]
		if one == nil {
			break
		}
		maps, err := one.process.maps()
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
func (w *wpTracker) fallBackToHash(pid int, why error) {
	w.log.Warn("cannot track a process's writes; hashing its pages instead", "pid", pid, "error", why)
	w.refused[pid] = why
}

func (w *wpTracker) Changed(ctx context.Context) (*Changes, error) {
	begin := time.Now()
	c := &Changes{same: map[image.Space][]span{}, pieces: Shared{}, hasher: w.hasher, buf: w.buf, stats: RoundStats{Tracker: w.Name()}}
	pids := proc.Tree(w.tree.Pid, w.tree.Cgroup)
	clean, err := parallel.Map(pids, func(pid int) ([]span, error) { return w.unchanged(ctx, pid) })
	if err != nil {
		return nil, err
	}
	for i, pid := range pids {
		if one := w.watched[pid]; one != nil {
			c.add(one.space, clean[i], one.process.pages())
			c.watched = append(c.watched, one)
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
func (w *wpTracker) frozenMaps(pid int) []mapping {
	if one := w.watched[pid]; one != nil && one.frozen != nil {
		return one.frozen
	}
	maps, _ := (&process{pid: pid}).maps()
	return maps
}

// unchanged returns a process's ranges that still hold what was last emitted, or none if that is unknown.
func (w *wpTracker) unchanged(ctx context.Context, pid int) ([]span, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	one := w.watched[pid]
	if one == nil {
		return nil, w.checkNoLeakedUffd(pid)
	}
	same, err := one.unchanged()
	if err != nil && !errors.Is(err, errOtherMemory) && !gone(err) {
		w.log.Warn("cannot find a process's unchanged pages; treating all as changed", "pid", pid, "error", err)
	}
	return same, nil
}

// checkNoLeakedUffd returns an error if a new process has inherited one of our userfaultfds. CRIU could not dump it, and the
// descriptor cannot be closed while the process is frozen.
func (w *wpTracker) checkNoLeakedUffd(pid int) error {
	for _, other := range w.watched {
		if inject.Stray(pid, other.uffd) {
			return errs.New(errs.Conflict, "pid %d was forked while its parent was being watched and has inherited a userfaultfd", pid).WithNext("let the tree run on; the next round closes it")
		}
	}
	return nil
}
