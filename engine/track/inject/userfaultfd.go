package inject

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/proc"
)

// userModeOnly is UFFD_USER_MODE_ONLY, which lets an unprivileged process create a userfaultfd. The flag suppresses
// kernel-mode faults, but asynchronous write protection delivers no faults anyway.
const userModeOnly = 1

// maxThreads limits how many threads are tried if they do not stop.
const maxThreads = 4

// userfaultfd creates a userfaultfd in a process and moves it to this one. The caller owns the descriptor, which is -1
// on error.
func userfaultfd(ctx context.Context, pid, pidfd int, a *answer) (fd int, err error) {
	fd = -1
	err = inThread(ctx, pid, pidfd, func(t *thread) error {
		n, err := t.call(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK|userModeOnly)
		if err != nil {
			return fmt.Errorf("userfaultfd in pid %d: %w", pid, err)
		}
		a.Number = int(n)
		got, err := copyUffd(pidfd, int(n))
		if err != nil {
			err = fmt.Errorf("take descriptor %d out of pid %d: %w", n, pid, err)
		} else {
			fd = got
		}
		if closing := t.closeOwn(int(n), got); closing != nil {
			err = errors.Join(err, fmt.Errorf("close descriptor %d in pid %d: %w", n, pid, closing))
		}
		return err
	}, &a.Stopped)
	if err != nil && fd >= 0 {
		unix.Close(fd)
		fd = -1
	}
	return fd, err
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
		if !errors.Is(err, ErrStuck) && !errors.Is(err, unix.ESRCH) { // after these two errors another thread may work
			return err
		}
	}
	return fmt.Errorf("stop a thread of pid %d: %w", pid, err)
}
