package cachewatch

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// openScratch makes a file without a name on the mount of a directory. It prefers the directory above, because a program
// that watches this one with inotify would be told of every write.
func openScratch(dir *os.File) (int, error) {
	const flags = unix.O_TMPFILE | unix.O_RDWR | unix.O_CLOEXEC
	var here, above unix.Stat_t
	at := int(dir.Fd())
	if unix.Fstat(at, &here) == nil && unix.Fstatat(at, "..", &above, 0) == nil && here.Dev == above.Dev {
		if fd, err := unix.Openat2(at, "..", &unix.OpenHow{Flags: flags, Mode: 0o600, Resolve: unix.RESOLVE_NO_XDEV}); err == nil {
			return fd, nil
		}
	}
	fd, err := unix.Openat(at, ".", flags, 0o600)
	if err != nil {
		return -1, fmt.Errorf("make a scratch file: %w", err)
	}
	return fd, nil
}
