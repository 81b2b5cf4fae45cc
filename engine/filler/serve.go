package filler

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// serve handles a process's events until its userfaultfd is closed. It reads them promptly, because a process that
// forks, remaps or unmaps is blocked until the event is read.
func (f *Filler) serve(s *space) {
	defer close(s.left)
	buf := make([]byte, 64*msgSize)
	for {
		polled, err := s.poll()
		if err != nil {
			f.failLater(fmt.Errorf("watch the userfaultfd of process %d: %w", s.pid, err))
		}
		if polled == nil {
			return
		}
		raw, err := polled.SyscallConn()
		for err == nil { // until attend or close closes it
			err = raw.Read(func(fd uintptr) bool { return f.handleEvents(s, int(fd), buf) })
		}
		if s.unpoll() { // it was still open
			f.failLater(fmt.Errorf("watch the userfaultfd of process %d: %w", s.pid, err))
			return
		}
	}
}

// handleEvents reads and handles pending messages and reports whether there were any. It holds the gate, so no other
// goroutine fills pages meanwhile.
func (f *Filler) handleEvents(s *space, fd int, buf []byte) (heard bool) {
	s.gate.Lock()
	defer s.gate.Unlock()
	n, err := unix.Read(fd, buf)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
		return false
	}
	if err != nil || n < msgSize {
		f.failLater(fmt.Errorf("read the userfaultfd of process %d: %w", s.pid, err))
		return false
	}
	// A thread resumes as soon as its event is read. A page filled now is not in a forked child, for example. So handle
	// the events first, in order, and then the faults.
	for _, faults := range []bool{false, true} {
		for b := buf[:n-n%msgSize]; len(b) > 0; b = b[msgSize:] {
			if (b[0] == eventPagefault) != faults {
				continue
			}
			if err := f.react(s, fd, b[:msgSize]); err != nil {
				f.failLater(fmt.Errorf("process %d: %w", s.pid, err))
			}
		}
	}
	return true
}

// failLater calls fail asynchronously, for callers that hold a gate or that fail would wait for.
func (f *Filler) failLater(err error) { go f.fail(err) }

// react acts on one message. The caller holds the gate.
func (f *Filler) react(s *space, fd int, msg []byte) error {
	arg := func(i int) uint64 { return binary.NativeEndian.Uint64(msg[8+8*i:]) }
	cut := func(addr, end uint64) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.wants.cut(addr, end)
	}
	switch msg[0] {
	case eventPagefault:
		return f.answer(s, fd, arg(1)&^(pageSize-1))
	case eventFork:
		child := int(binary.NativeEndian.Uint32(msg[8:])) // a new descriptor, with the flags of the parent's
		if f.isCloning() {
			return unix.Close(child)
		}
		unix.CloseOnExec(child)
		uffd, err := unpolled(child)
		if err != nil {
			return err
		}
		return f.adopt(s, uffd)
	case eventRemap:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.wants.move(arg(0), arg(1), arg(2))
		return nil
	case eventRemove, eventUnmap:
		cut(arg(0), arg(1))
		return nil
	}
	return fmt.Errorf("unknown userfaultfd event %#x", msg[0])
}

// answer serves a fault: from Memory if the images omit the page, with zeros if the process never wrote it. The caller
// holds the gate.
func (f *Filler) answer(s *space, fd int, addr uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults++
	w, ours := s.wants.page(addr)
	var err error
	if ours {
		err = each(f.memory, s.pid, w.from, w.from+pageSize, func(r Run) error {
			_, err := r.put(fd, addr)
			return err
		})
	} else {
		_, err = putZeros(fd, addr, pageSize)
	}
	switch {
	case err == nil:
		f.placed.Add(pageSize)
		s.wants.cut(addr, addr+pageSize)
		if spares, ok := f.memory.(Sparing); ok && ours {
			spares.Done(s.pid, w.from, w.from+pageSize)
		}
		return nil
	case errors.Is(err, unix.EEXIST) && !ours: // filled meanwhile; just wake the thread
		return wake(fd, addr)
	case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.ENOENT): // an event is pending; the thread will fault again
		return wake(fd, addr)
	case errors.Is(err, unix.ESRCH):
		return nil
	}
	return explain(err, addr)
}

// adopt starts to serve a newly forked child.
func (f *Filler) adopt(parent *space, uffd *os.File) error {
	child := parent.fork(uffd, f.memory)
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.filled || f.err != nil && !f.vouched: // its memory is complete, or it will never run
		uffd.Close()
		return nil
	case f.err != nil: // it is being killed and must not read zeros until then
		f.spaces = append(f.spaces, child)
		return nil
	}
	f.spaces = append(f.spaces, child)
	f.serving.Go(func() { f.serve(child) })
	if f.vouched {
		f.unheld = append(f.unheld, child)
		_ = f.shareUffdsLocked() // the next chunk retries
	}
	return nil
}
