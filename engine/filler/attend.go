package filler

import (
	"context"
	"math"
	"os"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

// singlePagesAfterFault is how many pages are filled one at a time after a fault.
const singlePagesAfterFault = 64

// fillRunning fills a running process and serves its faults between chunks. A second goroutine for faults would have to
// wake up and wait for the gate each time, which takes several times as long as filling the page.
func (p *pass) fillRunning(ctx context.Context, s *space) error {
	defer s.attend()()
	buf := make([]byte, 64*msgSize)
	hear := func() (heard bool) {
		if uffd := s.descriptor(); uffd != nil {
			_ = osfile.Control(uffd, func(fd int) error { // if it is closed, the next chunk reports that
				heard = p.f.handleEvents(s, fd, buf)
				return nil
			})
		}
		return heard
	}
	busy := func(ctx context.Context) error {
		if hear() {
			return nil
		}
		return pause(ctx)
	}
	for singly := 0; ; singly-- {
		if hear() {
			singly = singlePagesAfterFault
		}
		start, end := uint64(0), uint64(math.MaxUint64)
		if singly > 0 { // faults come in bursts, and the next one should not wait for a whole chunk
			start = s.lowest()
			end = start + pageSize
		}
		if more, err := p.chunk(ctx, s, start, end, busy); err != nil || !more && s.idle() {
			return err
		}
	}
}

// attend takes the process's events away from serve until leave is called.
func (s *space) attend() (leave func()) {
	s.attended.Lock()
	s.unpoll()
	return s.attended.Unlock
}

// poll waits until the space is unattended, and returns a copy of its userfaultfd that Go's poller watches. It returns
// nil if the userfaultfd is closed. The copy exists only while serve needs it, because every fault wakes every poller
// of the userfaultfd, and the faulting thread pays for that.
func (s *space) poll() (*os.File, error) {
	s.attended.Lock()
	defer s.attended.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.uffd == nil {
		return nil, nil //nolint:nilnil // nothing is left to serve
	}
	err := osfile.Control(s.uffd, func(fd int) error {
		fd, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if err == nil {
			s.polled = os.NewFile(uintptr(fd), "userfaultfd")
		}
		return err
	})
	return s.polled, err
}

// unpoll closes the copy that poll has made, and reports whether there was one.
func (s *space) unpoll() bool {
	s.mu.Lock()
	polled := s.polled
	s.polled = nil
	s.mu.Unlock()
	if polled != nil {
		polled.Close() // waits for serve, which may need mu
	}
	return polled != nil
}

// lowest returns the lowest unfilled address, or 0 if there is none.
func (s *space) lowest() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.wants) == 0 {
		return 0
	}
	return s.wants[0][0].addr
}
