package inject

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

const kcmpFile = 0 // KCMP_FILE of kcmp(2)

// Stray reports whether process pid holds a copy of u. That happens if it was forked while u was open in its parent,
// and the injector could not stop it to close the copy.
func Stray(pid int, u Uffd) bool {
	return checkUffd(strconv.Itoa(pid), u.Number) == nil && checkSameFile(pid, u.Number, u.FD) == nil
}

// checkUffd returns an error unless descriptor number is a userfaultfd. pid names a process, a thread or "self".
func checkUffd(pid string, number int) error {
	is, err := os.Readlink(fmt.Sprintf("/proc/%s/fd/%d", pid, number))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("descriptor %d was closed: %w", number, ErrTaken)
	case err != nil:
		return err
	case is != UserfaultfdLink:
		return fmt.Errorf("descriptor %d is %s: %w", number, is, ErrTaken)
	}
	return nil
}

// checkSameFile returns an error unless descriptor number in pid and fd in this process are the same open file. It
// needs permission to trace pid.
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
