package osfile

import (
	"golang.org/x/sys/unix"

	"drover/internal/linux/oldkernel"
)

// ChmodNoFollow changes the mode of a directory's entry. It fails with ELOOP for a symbolic link, also for one that
// replaces the entry meanwhile.
func ChmodNoFollow(dir int, name string, mode uint32) error {
	if !oldkernel.Lacks(6, 6) && unix.Fchmodat(dir, name, mode, unix.AT_SYMLINK_NOFOLLOW) == nil {
		return nil
	}
	return chmodThroughProc(dir, name, mode) // the entry is a link, or the kernel lacks the flag
}

func chmodThroughProc(dir int, name string, mode uint32) error {
	fd, err := unix.Openat(dir, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	if st.Mode&unix.S_IFMT == unix.S_IFLNK {
		return unix.ELOOP
	}
	return unix.Chmod(FDPath(fd), mode)
}
