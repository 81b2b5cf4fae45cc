package files

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

// OpenIn opens a directory in root, resolving links inside that root.
func OpenIn(root int, path string) (int, error) {
	return unix.Openat2(root, path, &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
	})
}

// OpenFileIn is OpenIn for any file but a directory.
func OpenFileIn(root int, path string) (int, error) {
	fd, err := unix.Openat2(root, path, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS})
	var st unix.Stat_t
	if err == nil && unix.Fstat(fd, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR {
		unix.Close(fd)
		return -1, unix.EISDIR
	}
	return fd, err
}

// Exists reports whether anything is at path. It follows no link.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// FreeAt returns how many bytes can be written to a directory's file system.
func FreeAt(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, &os.PathError{Op: "look for room in", Path: dir, Err: err}
	}
	return int64(st.Bavail) * st.Bsize, nil
}

// Megabytes formats a size for a message, rounded up.
func Megabytes(n int64) string { return strconv.FormatInt((n+1e6-1)/1e6, 10) + " MB" }

// Duplicate returns a second descriptor of an open file.
func Duplicate(f *os.File) (*os.File, error) {
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "duplicate", Path: f.Name(), Err: err}
	}
	return os.NewFile(uintptr(fd), f.Name()), nil
}

// Through returns a path to an open directory that stays valid if it is renamed.
func Through(dir *os.File) string { return osfile.Path(dir) }
