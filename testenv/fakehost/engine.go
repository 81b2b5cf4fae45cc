package fakehost

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

func (k fakeKeeper) Probe(context.Context) (engine.Features, error) {
	return engine.Features{Engine: "model", Version: "1", Kernel: "none", LazyPages: k.step("fills") == nil}, nil
}

func (k fakeKeeper) Kill(_ context.Context, t engine.Tree) error {
	if err := k.step("kill"); err != nil {
		return err
	}
	if c := k.copy(); c != nil {
		c.Kill(unix.SIGKILL)
	}
	return nil
}

func (k fakeKeeper) Continue(context.Context, engine.Tree, []int) error {
	k.copy().release(Running)
	return nil
}

func (k fakeKeeper) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	c := k.copy()
	if c == nil || c.State() == Dead {
		return nil, engine.ErrGone
	}
	if err := k.step("dump"); err != nil {
		return nil, err
	}
	if req.BeforeFreeze != nil {
		if err := req.BeforeFreeze(ctx); err != nil {
			return nil, err
		}
	}
	c.seize()
	begun := time.Now()
	var stats engine.Stats
	err := func() error {
		if err := k.atFreeze(ctx, c, req.AtFreeze); err != nil {
			return err
		}
		send := func() error {
			hangUp := func(error) { _ = unix.Shutdown(int(req.Pages.Fd()), unix.SHUT_RDWR) }
			return k.during("dump-pages", c, hangUp, func() error { return k.sendPages(req.Pages, c.Memory()) })
		}
		if req.Lazy {
			send = func() error {
				err := describeShared(inDir(req.Images), c.Memory())
				return errors.Join(err, leaveOut(inDir(req.Images), c.Memory(), req.LazyShared && k.step("leave-shared") == nil))
			}
		}
		if err := send(); err != nil {
			return err
		}
		stats.Frozen = time.Since(begun) // what follows plays the hooks that run after the engine
		if err := k.step("dump-end"); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(inDir(req.Images), "core.img"), []byte(c.Workload), 0o600)
	}()
	if err != nil {
		c.release(Running)
		return nil, err
	}
	if err := c.group.Freeze(context.WithoutCancel(ctx)); err != nil { // as a keeper does, so that the hold outlasts it
		return nil, err
	}
	k.mu.Lock()
	k.dumped = true
	k.mu.Unlock()
	final := map[migration.FinalState]State{"": Dead, migration.Dead: Dead, migration.Stopped: Stopped, migration.Running: Running}[req.FinalState]
	return k.keep(&hold{place: k.place, copy: c, commit: final, abort: Running, stats: stats}), nil
}

// atFreeze calls back. The step "dump-on" is the engine's own work meanwhile.
func (k fakeKeeper) atFreeze(ctx context.Context, c *Copy, f func(context.Context) error) error {
	if f == nil {
		return nil
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	return k.during("dump-on", c, fail, func() error { return f(ctx) })
}

// during runs f concurrently with a step. If the step fails, it resumes the tree and then cancels f through end.
func (k fakeKeeper) during(step string, c *Copy, end func(error), f func() error) error {
	over := make(chan error, 1)
	go func() { over <- f() }()
	if err := k.step(step); err != nil {
		c.release(Running)
		end(err)
		<-over //nolint:errcheck // it is of what was given up
		return err
	}
	return <-over
}

// sendPages plays CRIU's side of the page-server protocol. Each page is a step.
func (k fakeKeeper) sendPages(w *os.File, memory map[image.Space]map[uint64][]byte) error {
	out := image.SendPages(w)
	for _, s := range slices.SortedFunc(maps.Keys(memory), func(a, b image.Space) int { return int(a.ID) - int(b.ID) }) {
		if err := out.Open(s); err != nil {
			return err
		}
		for _, addr := range slices.Sorted(maps.Keys(memory[s])) {
			if err := errors.Join(k.step("dump-page"), out.Run(addr, 0, memory[s][addr])); err != nil {
				return err
			}
		}
	}
	return out.Close()
}

func (k fakeKeeper) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	if err := k.step("ready"); err != nil {
		return nil, err
	}
	if req.AtReady != nil {
		var err error
		if req.Lazy, err = req.AtReady(ctx); err != nil {
			return nil, err
		}
	}
	if err := k.step("restore"); err != nil {
		return nil, err
	}
	dir := inDir(req.Images)
	name, err := os.ReadFile(filepath.Join(dir, "core.img"))
	if err != nil || string(name) != k.name {
		return nil, errs.New(errs.Failed, "restore %s: %w", k.name, engine.ErrBadImage)
	}
	memory, err := readPages(dir)
	if err == nil {
		err = k.takeShared(req, memory)
	}
	if err != nil {
		return nil, err
	}
	c, err := k.start(req.Cgroup, Frozen)
	if err != nil {
		return nil, err
	}
	c.setMemory(memory)
	k.mu.Lock()
	f := k.filler
	k.mu.Unlock()
	if req.Lazy {
		if err := f.serve(k.place, c); err != nil {
			return nil, err
		}
	}
	final := Running
	if req.FinalState == migration.Stopped {
		final = Stopped
	}
	return k.keep(&hold{place: k.place, copy: c, commit: final, abort: Dead, isRestore: true}), nil
}

func inDir(dir *os.File) string { return filepath.Join("/proc/self/fd", strconv.Itoa(int(dir.Fd()))) }

// readPages reads the images of a directory back by what the pagemaps say.
func readPages(dir string) (map[image.Space]map[uint64][]byte, error) {
	out := map[image.Space]map[uint64][]byte{}
	names, err := filepath.Glob(filepath.Join(dir, "pagemap-*.img"))
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		s, pages, err := readPagemap(dir, name)
		if err != nil {
			return nil, err
		}
		out[s] = pages
	}
	return out, nil
}

// hold models a keeper's hold, which outlives the worker.
type hold struct {
	place         *place
	copy          *Copy
	commit, abort State
	stats         engine.Stats
	isRestore     bool

	mu   sync.Mutex
	how  string // "", "commit", "abort"
	lost bool
	gone chan struct{}
}

func (h *hold) Pid() int              { return h.copy.Pid }
func (h *hold) Stats() engine.Stats   { return h.stats }
func (h *hold) Lost() <-chan struct{} { return h.gone }

func (h *hold) Commit(context.Context) (engine.Stats, error) {
	return h.stats, h.end("commit", h.commit)
}

func (h *hold) Abort(context.Context) error { return h.end("abort", h.abort) }

func (h *hold) end(how string, to State) error {
	if err := h.place.step("hold-" + how); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.how == how:
		return nil
	case h.how != "":
		return engine.ErrDecided
	case h.lost && how == "commit":
		return engine.ErrLost
	}
	h.how = how
	h.copy.release(to)
	return nil
}

// lose simulates the death of the engine that holds the tree. The tree is not affected.
func (h *hold) lose() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.lost && h.how == "" {
		h.lost = true
		close(h.gone)
	}
}
