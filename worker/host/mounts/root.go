package mounts

import (
	"os"

	"golang.org/x/sys/unix"
)

// RootOf opens the root of a process's mount namespace for reading, without what is mounted below it.
func RootOf(pid int) (dir *os.File, err error) {
	err = Inside(pid, func() error {
		bare, err := Bare("/")
		if err != nil {
			return err
		}
		defer unix.Close(bare)
		fd, err := unix.Openat(bare, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err == nil {
			dir = os.NewFile(uintptr(fd), "/")
		}
		return err
	})
	return dir, err
}
