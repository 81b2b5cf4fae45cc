package track

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// maxRun is the longest run emitted, in pages.
const maxRun = 256

// NewHash returns the tracker that works on any kernel. Each round reads every page and emits those whose hash changed.
// It stores a 16-byte hash per page, reads a few GB per second on one core, and does not modify the tree.
func NewHash(t engine.Tree) Tracker { return &hashTracker{tree: t, hasher: newHasher()} }

type hashTracker struct {
	tree   engine.Tree
	hasher *hasher
}

func (h *hashTracker) Name() string { return "hash" }

func (h *hashTracker) Close() error {
	h.hasher.close()
	h.hasher = newHasher()
	return nil
}

func (h *hashTracker) Round(ctx context.Context, emit func(image.Space, uint64, []byte) error) (RoundStats, error) {
	st := RoundStats{Tracker: h.Name()}
	begin := time.Now()
	out := &emitter{emit: emit}
	pass := h.hasher.pass(out.hand, &st)
	shared := Shared{}
	pids := proc.Tree(h.tree.Pid, h.tree.Cgroup)
	for _, pid := range pids {
		err := hashProcess(ctx, pid, pass, shared)
		switch {
		case out.failed != nil:
			return st, out.failed
		case gone(err):
			continue // it exited, so its pages are no longer needed
		case err != nil:
			return st, fmt.Errorf("read memory of pid %d: %w", pid, err)
		}
		st.Processes++
	}
	// a cgroup can appear empty during execve(2)
	if st.Processes == 0 && !slices.ContainsFunc(append(pids, h.tree.Pid), alive) {
		return st, fmt.Errorf("track pid %d: %w", h.tree.Pid, engine.ErrGone)
	}
	if err := shared.hash(ctx, pass); err != nil {
		return st, fmt.Errorf("read shared memory: %w", err)
	}
	st.Gone = pass.end()
	st.Took = time.Since(begin)
	return st, nil
}

// hashProcess hashes a process's private memory and adds its shared mappings to shared.
func hashProcess(ctx context.Context, pid int, pass *pass, shared Shared) error {
	p, err := openProcess(pid)
	if err != nil {
		return err
	}
	defer p.close()
	maps, err := p.maps()
	if err != nil {
		return err
	}
	if len(maps) == 0 {
		return unix.ESRCH // a zombie
	}
	shared.add(pid, maps)
	pass.stats.Mappings += uint64(len(maps))
	pass.begin(image.Space{Kind: image.Process, ID: uint64(proc.InnerPid(pid))})
	for _, m := range maps {
		if !m.private() || m.kernelOwned() {
			continue
		}
		err := p.populated(m, func(start, end uint64) error {
			return pass.read(ctx, start, end, p.read)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// emitter remembers emit's error, to distinguish it from errors in reading a process.
type emitter struct {
	emit   func(image.Space, uint64, []byte) error
	failed error
}

func (o *emitter) hand(sp image.Space, addr uint64, data []byte) error {
	o.failed = o.emit(sp, addr, data)
	return o.failed
}

// alive reports whether a process is still running. It retries briefly, because during execve(2) a process can appear
// to have no memory and only a zombie thread.
func alive(pid int) bool {
	for range 20 {
		if proc.HasThread(pid, func(t proc.Process) bool { return !t.Zombie() }) {
			return true
		}
		if pid <= 0 || unix.Kill(pid, 0) != nil {
			return false
		}
		wait.For(5 * time.Millisecond)
	}
	return false
}

// gone reports whether err means that a process has exited.
func gone(err error) bool {
	return errors.Is(err, unix.ESRCH) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, os.ErrProcessDone)
}
