package inject

import (
	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// This file distinguishes the userfaultfds that drover has created in a workload's processes from a program's
// own. Start with Mark.

// UserfaultfdLink is the target of a userfaultfd's link in /proc/PID/fd.
const UserfaultfdLink = "anon_inode:[userfaultfd]"

// mark is a file status flag that userfaultfd(2) refuses and that has no effect on its files, so no program sets it.
const mark = unix.O_APPEND

// Mark marks a new userfaultfd, with all its copies in any process.
func Mark(fd int) error {
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, unix.O_NONBLOCK|mark)
	return err
}

// IsMarked reports whether a descriptor of a process is a marked userfaultfd. link is its target in /proc/PID/fd.
func IsMarked(pid, fd int, link string) bool {
	return link == UserfaultfdLink && proc.FDInfo(pid, fd).OpenFlags()&mark != 0
}
