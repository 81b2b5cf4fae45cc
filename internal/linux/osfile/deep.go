package osfile

import (
	"strings"

	"golang.org/x/sys/unix"
)

// OpenDeep is openat2 with O_CLOEXEC for a path of any length. One that is too long for the kernel takes several steps.
func OpenDeep(dir int, path string, flags, resolve uint64) (int, error) {
	if len(path) < unix.PathMax {
		return unix.Openat2(dir, path, &unix.OpenHow{Flags: flags | unix.O_CLOEXEC, Resolve: resolve})
	}
	cut := strings.LastIndexByte(path[:unix.PathMax], '/')
	if cut <= 0 {
		return -1, unix.ENAMETOOLONG
	}
	above, err := OpenDeep(dir, path[:cut], unix.O_PATH|unix.O_DIRECTORY, resolve)
	if err != nil {
		return -1, err
	}
	defer unix.Close(above)
	return OpenDeep(above, path[cut+1:], flags, resolve)
}
