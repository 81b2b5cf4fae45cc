package programs

import (
	"errors"
	"path"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

// A copy can only be mounted over a file. Where a host has none it gets a stub: an empty file without permissions, and
// the directories above it.

// openExactly opens a path in a root by O_PATH, if no link is on the way.
func openExactly(root int, file string) (int, error) {
	return unix.Openat2(root, file, &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_SYMLINKS,
	})
}

// Missing reports whether a path does not exist in root.
func Missing(root int, file string) bool {
	fd, err := openExactly(root, file)
	if err == nil {
		unix.Close(fd)
	}
	return errors.Is(err, unix.ENOENT)
}

// MakeMountPoint makes a stub if nothing is at a path, and reports whether a copy can be mounted there.
func MakeMountPoint(root int, file string) bool {
	return path.IsAbs(file) && path.Clean(file) == file && makeStub(root, file, unix.S_IFREG)
}

func makeStub(root int, file string, kind uint32) bool {
	if file == "/" {
		return kind == unix.S_IFDIR
	}
	if !makeStub(root, path.Dir(file), unix.S_IFDIR) {
		return false
	}
	dir, err := openExactly(root, path.Dir(file))
	if err != nil {
		return false
	}
	defer unix.Close(dir)
	if kind == unix.S_IFREG { // errors are ignored: the stat below checks the result
		_ = unix.Mknodat(dir, path.Base(file), unix.S_IFREG, 0)
	} else if unix.Mkdirat(dir, path.Base(file), 0o755) == nil {
		_ = osfile.ChmodNoFollow(dir, path.Base(file), 0o755) // whatever the umask is
	}
	var st unix.Stat_t
	return unix.Fstatat(dir, path.Base(file), &st, unix.AT_SYMLINK_NOFOLLOW) == nil && st.Mode&unix.S_IFMT == kind
}

// RemoveStub removes a stub, or an empty directory. What the host has put there meanwhile stays.
func RemoveStub(root int, file string) {
	dir, err := openExactly(root, path.Dir(file))
	if err != nil {
		return
	}
	defer unix.Close(dir)
	var st unix.Stat_t
	how := unix.AT_REMOVEDIR
	if unix.Fstatat(dir, path.Base(file), &st, unix.AT_SYMLINK_NOFOLLOW) == nil && st.Mode == unix.S_IFREG && st.Size == 0 {
		how = 0
	}
	_ = unix.Unlinkat(dir, path.Base(file), how)
}
