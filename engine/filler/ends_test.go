package filler

import (
	"errors"
	"os"
	"regexp"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/testenv/testwait"
)

// A child forked between the failure and the kill must keep its userfaultfd open, or it would read zeros.
func TestAChildOfATreeThatIsKilledSeesNoZeros(t *testing.T) {
	f := &Filler{err: errors.New("failed"), vouched: true} // as while fail is killing the tree
	fd, _, e := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK, 0, 0)
	if e != 0 {
		t.Fatal(e)
	}
	child := os.NewFile(fd, "userfaultfd")
	must(t, f.adopt(newSpace(1, wants{{{0x1000, 0x2000, 0x1000}}}), child))
	if _, err := child.Stat(); errors.Is(err, os.ErrClosed) {
		t.Error("the child's userfaultfd is closed while the tree is not yet killed")
	}
}

// waitsIn returns the condition that the stack of a goroutine matches.
func waitsIn(frames string) func() bool {
	return func() bool { return regexp.MustCompile(frames).MatchString(testwait.Goroutines()) }
}

// A keeper that is stopped while the tree forks must still get packetFilled when it resumes.
func TestTheLastWordIsSaidAgain(t *testing.T) {
	b := newBed(t, 64)
	b.ready()
	testwait.Until(t, "the processes have arrived", func() bool {
		b.filler.mu.Lock()
		defer b.filler.mu.Unlock()
		return b.filler.spaces != nil && b.filler.missing == 0
	})
	b.relay.mu.Lock() // blocks watchFiller at its next packet, like a stopped keeper
	goesOn := sync.OnceFunc(b.relay.mu.Unlock)
	defer goesOn()
	done := make(chan error, 1)
	fillSocket := func(uint64, uint64) { // as many forked children would; the first call comes when it has vouched
		testwait.Holds(waitsIn(`Mutex\)\.Lock.*\n.*\.watchFiller\+`)) // or the packet that it takes would make room
		b.filler.mu.Lock()
		defer b.filler.mu.Unlock()
		for b.filler.sendWithLocked(nil, packetHeld) == nil {
		}
	}
	go func() { _, err := b.filler.Fill(t.Context(), fillSocket); done <- err }()
	testwait.Until(t, "the socket has refused the last word", waitsIn(`wait\.Sleep.*\n.*\n.*\.finish\+`))
	goesOn()
	select {
	case err := <-done:
		must(t, err)
	case <-time.After(testwait.Limit):
		t.Errorf("the keeper goes on, and the filler still waits for it:\n%s", testwait.Goroutines())
		b.filler.mu.Lock()
		b.filler.engine.Close()
		b.filler.mu.Unlock()
	}
}
