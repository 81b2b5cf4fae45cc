package filler

import (
	"context"
	"math"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

func TestAFillerThatWaitsForTheTreeDoesNotStandStill(t *testing.T) {
	b := newBed(t, 8)
	b.ready()
	b.touch(0) // so that the Filler has the process
	f := b.filler
	s := f.list()[0]
	f.mu.Lock()
	f.due = true
	f.mu.Unlock()
	leave := s.attend() // nobody reads the event, so the kernel refuses every page
	dropped := make(chan error, 1)
	go func() { dropped <- unix.Madvise(b.mem[7*pageSize:], unix.MADV_DONTNEED) }()
	must(t, osfile.Control(s.descriptor(), func(fd int) error {
		for {
			if n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, -1); n > 0 || err != unix.EINTR {
				return err
			}
		}
	}))
	f.Stands() // sets the baseline
	_, err := (&pass{f: f}).chunk(t.Context(), s, 0, math.MaxUint64, func(context.Context) error { return errBusy })
	if stands := f.Stands(); err == nil || stands {
		t.Errorf("after an attempt that ended with %v it stands still: %t", err, stands)
	}
	leave()
	must(t, <-dropped)
}

func TestAChunkFailsOnAClosedUserfaultfdOnlyIfItsProcessLives(t *testing.T) {
	closed, err := os.Open(os.DevNull)
	must(t, err)
	must(t, closed.Close())
	for _, ended := range []bool{false, true} {
		s := newSpace(1, wants{{{treeBase, treeBase + pageSize, treeBase}}})
		s.uffd, s.ended = closed, ended // as another goroutine leaves it, just after this one has taken its chunk
		if _, _, err := s.put(t.Context(), made{1}, 0, math.MaxUint64, pause); (err == nil) != ended {
			t.Errorf("the process has ended: %t; the chunk: %v", ended, err)
		}
	}
}
