package filler

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/osfile"
	"drover/internal/wait"
)

const (
	pageSize = image.PageSize
	// chunkBytes is the amount filled in one step. A fault waits for at most one chunk.
	chunkBytes = 64 << 10
)

// space is the memory of a restored process, or of a child forked since the restore.
type space struct {
	pid    uint64 // key in Memory; a forked child uses its restored ancestor's pid
	forked bool

	// gate is read-locked to fill pages and write-locked to read events. A process that unmaps, remaps or forks is
	// blocked until its event is read, so no page is filled at an outdated address.
	gate sync.RWMutex
	// attended is held while the filling goroutine also reads the events. It pauses serve.
	attended sync.Mutex

	mu     sync.Mutex // guards what follows
	wants  wants
	uffd   *os.File      // nil before CRIU sends it and after the fill
	polled *os.File      // serve's copy of uffd; nil while the space is attended
	left   chan struct{} // closed when the userfaultfd is closed and serve has returned
	faults uint64        // number of page faults
	ended  bool          // the process no longer has this memory
}

func newSpace(pid uint64, w wants) *space {
	return &space{pid: pid, wants: w, left: make(chan struct{})}
}

func (s *space) descriptor() *os.File {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.uffd
}

func (s *space) close() {
	s.mu.Lock()
	uffd := s.uffd
	s.uffd = nil
	s.mu.Unlock()
	if uffd != nil {
		uffd.Close() // waits for readers, which may need mu
	}
	s.unpoll()
}

// idle reports whether all of the space is filled.
func (s *space) idle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.wants) == 0
}

// errBusy means that the process is changing its mappings. The event must be read first.
var errBusy = errors.New("the process is changing its mappings")

// errEnded means that the process has exited or called execve, so it no longer needs this memory.
var errEnded = errors.New("the process has ended")

// put fills the next chunk of [addr, end). done is 0 if nothing is left there. While an event is pending, put calls
// busy and retries.
func (s *space) put(ctx context.Context, m Memory, addr, end uint64, busy func(context.Context) error) (done, zeros uint64, err error) {
	for {
		done, zeros, err = s.tryPut(m, addr, end)
		if errors.Is(err, errEnded) {
			s.close() // many children may come and go
			return done, zeros, nil
		}
		if !errors.Is(err, errBusy) {
			return done, zeros, err
		}
		if done > 0 {
			return done, zeros, nil
		}
		if err := busy(ctx); err != nil {
			return 0, 0, err
		}
	}
}

func (s *space) tryPut(m Memory, addr, end uint64) (done, zeros uint64, err error) {
	s.gate.RLock()
	defer s.gate.RUnlock()
	s.mu.Lock()
	uffd := s.uffd
	one, ok := s.wants.take(addr, end, chunkBytes)
	s.mu.Unlock()
	if !ok {
		return 0, 0, nil
	}
	if uffd == nil {
		return 0, 0, errors.New("its userfaultfd was closed")
	}
	at := one.addr
	err = osfile.Control(uffd, func(fd int) error {
		return each(m, s.pid, one.from, one.from+one.end-one.addr, func(r Run) error {
			n, err := s.putRun(fd, r, at)
			at += n
			if r.Zero > 0 {
				zeros += n
			}
			return err
		})
	})
	if spares, ok := m.(Sparing); ok {
		spares.Done(s.pid, one.from, one.from+at-one.addr)
	}
	if err == nil {
		return at - one.addr, zeros, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case errors.Is(err, unix.ESRCH), s.ended: // another goroutine may have seen the end first, and closed uffd
		done = s.wants.bytes() + one.end - one.addr
		s.wants, s.ended = nil, true
		return done, 0, errEnded
	case errors.Is(err, errBusy):
		s.wants.put(one.part(at, one.end))
	}
	return at - one.addr, zeros, err
}

// putRun fills a run at addr and returns the number of bytes done.
func (s *space) putRun(fd int, r Run, addr uint64) (done uint64, err error) {
	all := r.pages() * pageSize
	again := false
	most := all // halved when a chunk crosses the end of a mapping, which the kernel rejects
	for done < all {
		try := r.clip(r.Addr+done, r.Addr+min(done+most, all))
		n, err := try.put(fd, addr+done)
		done += n
		switch {
		case err == nil:
			most, again = all, false
		case errors.Is(err, unix.ENOENT) && try.pages() > 1:
			most = max(pageSize, try.pages()/2*pageSize)
		case errors.Is(err, unix.ENOENT) && !again: // if it was just unmapped, the retry returns EAGAIN
			again = true
			continue
		case errors.Is(err, unix.ENOENT) && s.forked: // the child did not inherit the mapping (MADV_DONTFORK)
			done += pageSize
			again = false
		case errors.Is(err, unix.EAGAIN):
			return done, errBusy
		default:
			return done, explain(err, addr+done)
		}
	}
	return done, nil
}

// fork returns the space of a new child, which lacks the same pages as its parent.
func (s *space) fork(uffd *os.File, m Memory) *space {
	s.mu.Lock()
	defer s.mu.Unlock()
	child := newSpace(s.pid, s.wants.clone())
	if spares, ok := m.(Sparing); ok {
		for _, w := range child.wants.all() {
			spares.Again(s.pid, w.from, w.from+w.end-w.addr)
		}
	}
	child.forked, child.uffd = true, uffd
	return child
}

func pause(ctx context.Context) error {
	if !wait.Sleep(ctx, 50*time.Microsecond) {
		return ctx.Err()
	}
	return nil
}
