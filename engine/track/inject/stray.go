package inject

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	kcmpFile = 0                          // KCMP_FILE of kcmp(2)
	link     = "anon_inode:[userfaultfd]" // of every userfaultfd, in /proc/PID/fd
)

// Stray says whether process pid holds a copy of u: a child that another thread forked while u's own process had it.
func Stray(pid int, u Uffd) bool {
	return checkUffd(strconv.Itoa(pid), u.Number) == nil && checkSameFile(pid, u.Number, u.FD) == nil
}

// checkUffd is an error unless a process or thread of that pid, or "self", has a userfaultfd at number.
func checkUffd(pid string, number int) error {
	is, err := os.Readlink(fmt.Sprintf("/proc/%s/fd/%d", pid, number))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("descriptor %d was closed: %w", number, ErrTaken)
	case err != nil:
		return err
	case is != link:
		return fmt.Errorf("descriptor %d is %s: %w", number, is, ErrTaken)
	}
	return nil
}

// checkSameFile is an error unless number there and fd here are one open file. Whoever may trace a process may ask.
func checkSameFile(pid, number, fd int) error {
	order, _, e := unix.Syscall6(unix.SYS_KCMP, uintptr(os.Getpid()), uintptr(pid), kcmpFile, uintptr(fd), uintptr(number), 0)
	switch {
	case e == unix.EBADF || e == 0 && order != 0:
		return fmt.Errorf("descriptor %d was replaced: %w", number, ErrTaken)
	case e != 0:
		return fmt.Errorf("compare descriptor %d with a copy: %w", number, e)
	}
	return nil
}
