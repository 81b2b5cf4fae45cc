package track

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// Still reads the memory of a tree that a dump holds frozen. It is not safe for concurrent use.
type Still struct {
	pids   func() map[uint64]int // by pid in the tree's own namespace
	shared *Seeker
	space  image.Space // the open space
	open   *process    // set if the open space is a process
	piece  *os.File    // set if the open space is shared memory
}

// Memory is the memory of a tree that stands still. It is used by one goroutine. Still implements it.
type Memory interface {
	// Read reads whole pages of a space at addr into buf.
	Read(s image.Space, addr uint64, buf []byte) error
	Close() error
}

// OpenStill lists the tree's processes and returns a reader for their memory.
func OpenStill(t engine.Tree) (*Still, error) {
	pids := proc.Tree(t.Pid, t.Cgroup)
	if len(pids) == 0 {
		return nil, fmt.Errorf("read memory of pid %d: %w", t.Pid, engine.ErrGone)
	}
	return &Still{shared: &Seeker{pids, Shared{}}, pids: sync.OnceValue(func() map[uint64]int {
		onHost := map[uint64]int{}
		for _, pid := range pids {
			onHost[uint64(proc.InnerPid(pid))] = pid
		}
		return onHost
	})}, nil
}

// Read reads whole pages of a space at addr into buf. A missing page is an error, because it existed at the dump.
func (s *Still) Read(sp image.Space, addr uint64, buf []byte) error {
	if s.open == nil && s.piece == nil || s.space != sp {
		s.Close()
		if err := s.turnTo(sp); err != nil {
			return errs.New(errs.Failed, "read memory of %s: %w", sp, err)
		}
		s.space = sp
	}
	if s.piece != nil {
		return s.readPiece(addr, buf)
	}
	there := s.open.read(addr, buf)
	for i := range len(buf) / image.PageSize {
		if !there(i) {
			return errs.New(errs.Failed, "read memory of pid %d: page %#x cannot be read", s.open.pid, addr+uint64(i*image.PageSize))
		}
	}
	return nil
}

// turnTo opens a space.
func (s *Still) turnTo(sp image.Space) (err error) {
	if sp.Kind == image.Process {
		host, ok := s.pids()[sp.ID]
		if !ok {
			return engine.ErrGone
		}
		s.open, err = openProcess(host)
		return err
	}
	s.piece, err = s.shared.openSpace(sp.ID)
	return err
}

// readPiece implements Read for shared memory.
func (s *Still) readPiece(addr uint64, buf []byte) error {
	n, err := s.piece.ReadAt(buf, int64(addr))
	if err != nil && !errors.Is(err, io.EOF) || n <= len(buf)-image.PageSize {
		return errs.New(errs.Failed, "read memory of %s: page %#x cannot be read: %w", s.space, addr+uint64(n), errors.Join(err, engine.ErrGone))
	}
	clear(buf[n:]) // the file ends in the middle of its last page
	return nil
}

// Close closes the open space. It is idempotent.
func (s *Still) Close() error {
	if s.piece != nil {
		s.piece.Close()
		s.piece = nil
	}
	if s.open != nil {
		s.open.close()
		s.open = nil
	}
	return nil
}
