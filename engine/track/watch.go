package track

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"drover/engine/inject"
	"drover/internal/linux/proc"
)

// The scan queries. They exclude the kernel's zero page, which does not belong to the program. Without `some`, the
// kernel would also populate the page tables of sparse mappings.
var (
	own     = query{none: pageIsZero, some: pageIsPresent | pageIsSwapped, told: pageIsWritten}
	written = query{flags: scanProtect | scanOnlyWatched, all: pageIsWritten, none: own.none, some: own.some, told: pageIsWritten}
	every   = query{flags: scanProtect | scanOnlyWatched, none: own.none, some: own.some, told: pageIsWritten}
	whether = query{flags: scanOnlyWatched, some: own.some, told: pageIsWritten}
	watched = query{all: pageIsWatched, none: own.none, some: own.some, told: pageIsWatched | pageIsWritten, most: proc.ScanSlice}
)

// of adapts q to a mapping: it excludes file-backed pages, but only where a file is mapped. To recognize them the
// kernel reads every page descriptor, which takes more than twice as long as the rest.
func (q query) of(m mapping) query {
	if !m.anonymous() {
		q.none |= pageIsFile
	}
	return q
}

// watch tracks one process with asynchronous write protection. The kernel records the first write to a page after each
// round, which costs the program about 0.6 µs. The descriptors refer to the address space at the time of attach.
type watch struct {
	watchState
	pidfd  int
	uffd   inject.Uffd
	layout proc.Layout
}

// attach starts to watch a process but registers no memory yet. contains reports whether a pid is still in the tree.
func attach(ctx context.Context, i *inject.Injector, pid int, contains func(pid int) bool) (*watch, error) {
	w := &watch{watchState: newWatchState(pid), pidfd: -1, uffd: inject.Uffd{FD: -1}}
	err := w.open(ctx, i, pid, contains)
	if err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

func (w *watch) open(ctx context.Context, i *inject.Injector, pid int, contains func(pid int) bool) (err error) {
	if w.pidfd, err = unix.PidfdOpen(pid, 0); err != nil {
		return fmt.Errorf("open pid %d: %w", pid, err)
	}
	if !contains(pid) {
		return fmt.Errorf("pid %d: %w", pid, unix.ESRCH) // the pid may have been reused
	}
	if w.uffd, err = i.Userfaultfd(ctx, pid, w.pidfd); err != nil {
		return err
	}
	if err := enable(w.uffd.FD); err != nil {
		return fmt.Errorf("enable asynchronous write protection: %w", err)
	}
	// An execve between these two steps makes register fail at once, because the userfaultfd's address space is gone.
	if w.process, err = openProcess(pid); err != nil {
		return err
	}
	w.layout, err = proc.OpenLayout(pid)
	return err
}

func (w *watch) close() {
	w.layout.Close()
	for _, fd := range []int{w.uffd.FD, w.pidfd} {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
	if w.process != nil {
		w.process.close()
	}
}

// emitChanges passes the pages that may have changed since the last call to r, and protects them again. It protects a
// page before reading it, so the next call finds a write in between. One call emits a page only once: a recent page
// that was written again counts as written.
func (w *watch) emitChanges(ctx context.Context, maps []mapping, r *reader, st *RoundStats) error {
	if len(maps) == 0 {
		return unix.ESRCH // a zombie
	}
	before := w.beginRound(r, st)
	for group := range eachStretch(maps) {
		asked := w.register(group)
		for i, m := range group.maps {
			if err := ctx.Err(); err != nil {
				return err
			}
			found, err := w.protect(m, asked[i])
			if err != nil {
				return err
			}
			w.recent = append(w.recent, found...)
			if err := r.addAll(found); err != nil {
				return err
			}
		}
	}
	return w.endRound(before, r, st)
}

// protect returns the ranges of a mapping that match, and protects them.
func (w *watch) protect(m mapping, q query) (all []span, err error) {
	for at := m.start; at < m.end; {
		found, to, err := w.process.next(at, m.end, q)
		switch {
		case errors.Is(err, unix.EPERM) && q.flags != 0:
			// A new mapping has appeared. Emit all of it; the next round registers it.
			q = own
			q.none |= pageIsFile
			continue
		case errors.Is(err, unix.ESRCH):
			return nil, errOtherMemory
		case err != nil:
			return nil, fmt.Errorf("scan %x-%x: %w", at, m.end, err)
		}
		for _, r := range found {
			all = append(all, span{r.start, r.end})
		}
		at = to
	}
	return mergeSpans(all), nil
}
