package track

import (
	"errors"
	"fmt"
	"os"

	"github.com/cilium/ebpf"

	"drover/engine/image"
	"drover/internal/linux/proc"
)

// Errors of a MMWatch.
var (
	ErrBusy  = errors.New("another tracker watches its memory")
	ErrOther = errors.New("the process has another address space by now")
	// ErrStalled says that the programs could not be attached in time.
	ErrStalled = errors.New("the kernel does not answer; the init of a pid namespace may be unable to end")
)

// MMWatch follows one address space. It is not safe for concurrent use.
type MMWatch struct {
	listener *listener
	pid      int
	pagemap  *os.File // keeps the kernel from reusing mm
	mm       uint64   // the address of its struct mm_struct
	windows  uint32   // how often Clear was called

	expected counters // if nothing is lost, and nobody else clears the bits
	skipped  uint64   // the listener's count at the last Take

	ranges     []image.Range // guarded by listener.mu
	overflowed bool          // ranges is incomplete; guarded by listener.mu
}

// OpenMMWatch begins to watch the address space that a process has now. The caller closes the MMWatch.
func OpenMMWatch(pid int) (_ *MMWatch, err error) {
	w := &MMWatch{pid: pid}
	if w.listener, err = acquire(); err != nil {
		return nil, err
	}
	if w.pagemap, w.mm, err = w.listener.identify(pid); err == nil {
		if w.skipped, err = w.listener.skipped(); err == nil {
			err = w.listener.add(w)
		}
		if err != nil {
			w.pagemap.Close()
		}
	}
	if err != nil {
		release()
		return nil, err
	}
	return w, nil
}

// Close ends the watch.
func (w *MMWatch) Close() {
	w.listener.remove(w)
	w.pagemap.Close()
	release()
}

// Pagemap returns the pagemap of the address space. It is open until Close.
func (w *MMWatch) Pagemap() *os.File { return w.pagemap }

// Check returns ErrOther if the process has called execve, or if its pid belongs to another process.
func (w *MMWatch) Check() error {
	f, mm, err := w.listener.identify(w.pid)
	if err != nil {
		return err
	}
	if f.Close(); mm != w.mm {
		return ErrOther
	}
	return nil
}

// Clear calls read, which reads the soft-dirty bits, and then clears them. Every page fault in between is noted, because
// its bit may be cleared without having been read.
func (w *MMWatch) Clear(read func() error) (err error) {
	f, err := os.OpenFile(proc.Path(w.pid, "clear_refs"), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := w.Check(); err != nil { // f must be this process's, not that of a successor with its pid
		return err
	}
	w.windows++
	if err := w.listener.windows.Update(w.mm, uint64(w.windows)<<32, ebpf.UpdateAny); err != nil {
		return fmt.Errorf("begin to note page faults: %w", err)
	}
	defer func() { err = errors.Join(err, w.listener.windows.Delete(w.mm)) }()
	if err := read(); err != nil {
		return err
	}
	w.expected.Clears += 2
	_, err = f.WriteString("4") // CLEAR_REFS_SOFT_DIRTY
	return err
}

// Ranges returns the memory that may have changed unnoticed since the last Take, in no order. If complete is false, any
// page may have.
func (w *MMWatch) Ranges() (ranges []image.Range, complete bool) { return w.collect(false) }

// Take is like Ranges, and starts anew. The caller reads the memory afterwards.
func (w *MMWatch) Take() (ranges []image.Range, complete bool) { return w.collect(true) }

func (w *MMWatch) collect(take bool) (ranges []image.Range, complete bool) {
	l := w.listener
	var now counters
	skipped, err := l.skipped()
	err = errors.Join(err, l.watched.Lookup(w.mm, &now))
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Noted != w.expected.Noted { // draining takes a while even if there is nothing
		l.drainLocked()
		w.expected.Noted = now.Noted
	}
	ranges, complete = w.ranges[:len(w.ranges):len(w.ranges)], err == nil && !w.overflowed && now == w.expected && skipped == w.skipped
	if take && err == nil {
		w.ranges, w.overflowed, w.expected, w.skipped = nil, false, now, skipped
	}
	return ranges, complete
}

// noteLocked adds a range that a program has noted.
func (w *MMWatch) noteLocked(start, length uint64) {
	if len(w.ranges) == maxEvents {
		w.overflowed = true
		return
	}
	w.ranges = append(w.ranges, image.Range{Start: start, End: start + length})
}
