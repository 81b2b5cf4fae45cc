package track

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
)

// NewSoftDirty returns an Exact tracker that finds written pages by the kernel's soft-dirty bits. It needs
// engine.Features.DirtyBits. It hashes shared memory and the processes that it cannot watch, which RoundStats names.
func NewSoftDirty(t engine.Tree) Tracker { return newExact(t, bitsMethod{}, slog.Default()) }

// bitsMethod reads and clears the kernel's soft-dirty bits.
//
// A page is unchanged if its bit is clear, it is in the same frame as in the last round, and the kernel has done nothing
// to it that the bit would miss (mmwatch*.go). The tree is not stopped, but a process's page faults wait while its
// bits are cleared.
type bitsMethod struct{}

func (bitsMethod) name() string { return "softdirty" }

func (bitsMethod) temporary(err error) bool { return errors.Is(err, ErrBusy) }

func (bitsMethod) checkUnwatched(int) error { return nil }

func (bitsMethod) endRound() {}

func (bitsMethod) attach(_ context.Context, pid int, inTree func(pid int) bool, _ *RoundStats) (_ watcher, err error) {
	w := &bitsWatch{watchState: newWatchState(pid), pidfd: -1, frames: newFrames()}
	if w.pidfd, err = unix.PidfdOpen(pid, 0); err != nil {
		return nil, fmt.Errorf("open pid %d: %w", pid, err)
	}
	if w.events, err = OpenMMWatch(pid); err == nil {
		w.process, err = openProcess(pid) // after an execve in between, events.Check fails
	}
	if err == nil && !inTree(pid) {
		err = fmt.Errorf("pid %d: %w", pid, unix.ESRCH) // the pid may have been reused
	}
	if err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

// bitsWatch tracks one process by its soft-dirty bits.
type bitsWatch struct {
	watchState
	pidfd  int
	events *MMWatch
	frames *frames
}

func (w *bitsWatch) close() {
	unix.Close(w.pidfd)
	if w.events != nil {
		w.events.Close()
	}
	if w.process != nil {
		w.process.close()
	}
}

// emitChanges implements watcher. It clears a page's bit before it reads the page, so the next call finds a write in
// between.
func (w *bitsWatch) emitChanges(ctx context.Context, maps []mapping, r *reader, st *RoundStats) error {
	if len(maps) == 0 {
		return unix.ESRCH // a zombie
	}
	var found survey
	var read time.Time
	err := w.events.Clear(func() (err error) {
		found, err = w.frames.advance(ctx, w.events.Pagemap(), maps)
		for _, addr := range found.huge { // before the bits are cleared, because a split sets them
			begun := time.Now()
			splitHuge(w.pidfd, addr)
			st.stop(time.Since(begun))
		}
		read = time.Now()
		return err
	})
	if err != nil {
		return otherMemory(err)
	}
	st.stop(time.Since(read))
	before := w.beginRound(r, st)
	w.recent = subtract(found.present, proven(found.clean, w.events.Take))

	emit := r.emit
	defer func() { r.emit = emit }()
	same := uint64(0)
	r.emit = func(s image.Space, addr uint64, data []byte) error {
		same += w.frames.compare(addr, data)
		return emit(s, addr, data)
	}
	if err := errors.Join(r.addAll(w.recent), ctx.Err()); err != nil {
		return err
	}
	if err := r.flush(); err != nil {
		return err
	}
	st.Emitted, st.Coarse = st.Emitted-same, st.Coarse+same
	return w.endRound(before, r, st)
}

// unchanged implements watcher.
func (w *bitsWatch) unchanged() ([]span, error) {
	w.present, w.listed, w.frozen = nil, false, nil
	maps, err := w.process.maps()
	if err != nil {
		return nil, err
	}
	if err := w.events.Check(); err != nil {
		return nil, otherMemory(err)
	}
	found, err := w.frames.inspect(w.events.Pagemap(), maps)
	if err != nil {
		return nil, otherMemory(err)
	}
	w.present, w.listed, w.frozen = found.present, true, maps
	return subtract(proven(found.clean, w.events.Ranges), mergeSpans(w.unsure())), nil
}

// proven returns those of the clean pages that no event concerns.
func proven(clean []span, events func() ([]image.Range, bool)) []span {
	ranges, complete := events()
	if !complete {
		return nil
	}
	noted := make([]span, len(ranges))
	for i, r := range ranges {
		noted[i] = span{r.Start, r.End}
	}
	return subtract(clean, mergeSpans(noted))
}

// otherMemory replaces the errors that say that a process has called execve.
func otherMemory(err error) error {
	if errors.Is(err, ErrOther) || errors.Is(err, io.EOF) {
		return errOtherMemory
	}
	return err
}
