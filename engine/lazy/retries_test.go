package lazy

import (
	"context"
	"math"
	"testing"

	"drover/internal/linux/osfile"

	"golang.org/x/sys/unix"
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
