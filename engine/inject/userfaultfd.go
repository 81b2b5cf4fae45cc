package inject

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
	"drover/internal/linux/proc"
)

// userModeOnly is UFFD_USER_MODE_ONLY, which lets an unprivileged process create a userfaultfd. The flag suppresses
// kernel-mode faults, but asynchronous write protection delivers no faults anyway.
const userModeOnly = 1

// maxThreads limits how many threads are tried if they do not stop.
const maxThreads = 4

// userfaultfd creates a userfaultfd in a process and moves it to this one. The caller owns the descriptor, which is -1
// on error. Before it returns, it closes the copies that the process's children have inherited meanwhile.
func userfaultfd(ctx context.Context, pid, pidfd int, a *answer) (fd int, err error) {
	s, err := newLeakSweeper()
	if err != nil {
		return -1, err
	}
	defer s.sweep(pid)
	fd = -1
	err = inThread(ctx, pid, pidfd, func(t *thread) error {
		return t.withUffd(pid, pidfd, s, func(_, sentinel int) error {
			return errors.Join(s.follow(sentinel), t.withUffd(pid, pidfd, s, func(number, copied int) (err error) {
				if a.Number = number; fd >= 0 { // made by a thread that could not finish
					unix.Close(fd)
				}
				fd, err = unix.FcntlInt(uintptr(copied), unix.F_DUPFD_CLOEXEC, 0)
				return err
			}))
		})
	}, &a.Stopped)
	if err != nil && fd >= 0 {
		unix.Close(fd)
		fd = -1
	}
	return fd, err
}

// withUffd creates a userfaultfd in the thread, and adds it to s. It calls f with its number there and with a copy in this
// process, and then closes both.
func (t *thread) withUffd(pid, pidfd int, s *leakSweeper, f func(number, copied int) error) error {
	n, err := t.call(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK|userModeOnly)
	if err != nil {
		return fmt.Errorf("userfaultfd in pid %d: %w", pid, err)
	}
	copied, err := copyUffd(pidfd, int(n))
	if err != nil {
		err = fmt.Errorf("take descriptor %d out of pid %d: %w", n, pid, err)
	} else {
		defer unix.Close(copied)
		if err = errors.Join(Mark(copied), s.add(int(n), copied)); err == nil {
			err = f(int(n), copied)
		}
	}
	if closing := t.closeOwn(int(n), copied); closing != nil {
		err = errors.Join(err, fmt.Errorf("close descriptor %d in pid %d: %w", n, pid, closing))
	}
	return err
}

// copyUffd duplicates a process's userfaultfd for the caller, or returns -1 and an error. It checks the copy, because
// other threads keep running and may reuse the number for a file that must not be touched.
func copyUffd(pidfd, number int) (fd int, err error) {
	if fd, err = unix.PidfdGetfd(pidfd, number, 0); err != nil {
		return -1, err
	}
	if err := checkUffd("self", fd); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// closeOwn closes descriptor number in the thread, but only if it is a userfaultfd and, unless copied is -1, the same
// file as copied. It checks at system call entry, which leaves other threads only microseconds to reuse the number.
func (t *thread) closeOwn(number, copied int) error {
	_, err := t.callIf(func() error {
		if err := checkUffd(strconv.Itoa(t.tid), number); err != nil || copied < 0 {
			return err
		}
		return checkSameFile(t.tid, number, copied)
	}, unix.SYS_CLOSE, uint64(number))
	if errors.Is(err, unix.EBADF) {
		err = errors.Join(ErrTaken, err)
	}
	return err
}

// closeIn closes a userfaultfd of a process.
func closeIn(ctx context.Context, pid, pidfd, number int, a *answer) error {
	err := inThread(ctx, pid, pidfd, func(t *thread) error { return t.closeOwn(number, -1) }, &a.Stopped)
	if err != nil {
		return fmt.Errorf("close descriptor %d that pid %d inherited: %w", number, pid, err)
	}
	return nil
}

// inThread stops one thread of the process, runs f and resumes the thread.
func inThread(ctx context.Context, pid, pidfd int, f func(*thread) error, stopped *time.Duration) error {
	entry, err := findEntry(pid)
	if err != nil {
		return fmt.Errorf("look for a system call instruction in pid %d: %w", pid, err)
	}
	threads, err := proc.Threads(pid)
	if err != nil {
		return fmt.Errorf("list threads: %w", errors.Join(err, unix.ESRCH))
	}
	for _, tid := range threads[:min(len(threads), maxThreads)] {
		if err := ctx.Err(); err != nil {
			return err
		}
		err = withThread(tid, pidfd, entry, f, stopped)
		if !errors.Is(err, ErrStuck) && !errors.Is(err, unix.ESRCH) && !errors.Is(err, calls.ErrUnsaved) { // after these another thread may work
			return err
		}
	}
	return fmt.Errorf("stop a thread of pid %d: %w", pid, err)
}
