package inject

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// Other threads run during an injection, and a child that they fork inherits the userfaultfd. CRIU cannot dump such a child.
// It may not be visible yet when the injection ends: fork copies the descriptors first, and the memory afterwards.
//
// So a second userfaultfd, the sentinel, is open in the process from before the first is made until after it is closed. Every
// child that inherits the one inherits the other. The injector keeps no copy of the sentinel, so the kernel frees it, and takes
// it out of an epoll set, exactly when no child and no unfinished fork has it any more.

const (
	// execWithin is how long children get to close their copies by calling execve, before they are stopped for it.
	execWithin = 2 * time.Millisecond
	// sweepWithin bounds the search. A copy outlasts it in a process that is frozen, or traced by somebody else.
	sweepWithin = 10 * time.Second
)

// leakSweeper finds and closes the inherited copies of one injection's userfaultfds.
type leakSweeper struct {
	epoll int
	made  []madeUffd // oldest first
}

// madeUffd is a userfaultfd that was made in a process. Each has an inode of its own.
type madeUffd struct {
	number int
	inode  uint64
}

func newLeakSweeper() (*leakSweeper, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("make an epoll set: %w", err)
	}
	return &leakSweeper{epoll: epoll}, nil
}

// add notes a userfaultfd that has that number in the process, and of which this one has a copy.
func (s *leakSweeper) add(number, copied int) error {
	var st unix.Stat_t
	if err := unix.Fstat(copied, &st); err != nil {
		return err
	}
	s.made = append(s.made, madeUffd{number, st.Ino})
	return nil
}

// follow makes a userfaultfd a sentinel. It is never enabled, so it reports EPOLLERR as long as it exists.
func (s *leakSweeper) follow(sentinel int) error {
	return unix.EpollCtl(s.epoll, unix.EPOLL_CTL_ADD, sentinel, &unix.EpollEvent{})
}

// remain reports whether any process has a sentinel.
func (s *leakSweeper) remain() bool {
	n, err := unix.EpollWait(s.epoll, make([]unix.EpollEvent, 1), 0)
	return n > 0 || err != nil
}

// sweep closes the copies that were inherited from process pid, and frees s. Nothing cancels it: once the client is gone,
// nobody else would do this.
func (s *leakSweeper) sweep(pid int) {
	defer unix.Close(s.epoll)
	for begun := time.Now(); len(s.made) > 0 && time.Since(begun) < sweepWithin; wait.For(time.Millisecond) {
		switch {
		case !s.remain():
			if s.closeIn(proc.Below(pid)) { // a child may have put another file in the sentinel's place
				return
			}
		case time.Since(begun) > execWithin:
			all, _ := proc.All() // a grandchild may have lost its parent
			s.closeIn(all)
		}
	}
}

// closeIn closes the copies that the processes have, and reports whether they had none.
func (s *leakSweeper) closeIn(pids []int) (none bool) {
	none = true
	for _, pid := range pids {
		if slices.ContainsFunc(s.made, func(m madeUffd) bool { return m.checkIn(pid) == nil }) {
			_, none = s.closeAll(pid), false // the next pass tries again
		}
	}
	return none
}

// closeAll closes the copies of one process. A sentinel goes after the userfaultfd that it stands for.
func (s *leakSweeper) closeAll(pid int) error {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	return inThread(context.Background(), pid, pidfd, func(t *thread) error {
		for _, m := range slices.Backward(s.made) {
			_, err := t.callIf(func() error { return m.checkIn(t.tid) }, unix.SYS_CLOSE, uint64(m.number))
			if err != nil && !errors.Is(err, ErrTaken) {
				return err
			}
		}
		return nil
	}, new(time.Duration))
}

// checkIn returns an error unless a process or thread has m under its number.
func (m madeUffd) checkIn(pid int) error {
	if err := checkUffd(strconv.Itoa(pid), m.number); err != nil { // first, because stat can hang on other files
		return err
	}
	var st unix.Stat_t
	if unix.Stat(proc.Path(pid, "fd/"+strconv.Itoa(m.number)), &st) != nil || st.Ino != m.inode {
		return fmt.Errorf("descriptor %d is another userfaultfd: %w", m.number, ErrTaken)
	}
	return nil
}
