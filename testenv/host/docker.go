package host

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// prepareDocker lets docker, if the host has it, start at a boot and run containers. It works in the new root.
func prepareDocker(p plan) error {
	if _, err := os.Stat("usr/sbin/dockerd"); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, name := range []string{"docker", "containerd"} {
		if err := bindDisk(p, name); err != nil {
			return err
		}
	}
	// dockerd raises the limits on keys, which are the machine's.
	const keys = "proc/sys/kernel/keys"
	if err := unix.Mount(keys, keys, "", unix.MS_BIND, ""); err != nil {
		return errs.Except(err, unix.ENOENT)
	}
	return unix.Mount("", keys, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
}

// bindDisk puts a folder of the machine's disk at /var/lib/NAME. A container's file system is an overlay, which cannot lie
// on the host's own.
func bindDisk(p plan, name string) error {
	disk, inside := filepath.Join(p.Dir, name), filepath.Join("var/lib", name)
	for _, dir := range []string{disk, inside} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	return unix.Mount(disk, inside, "", unix.MS_BIND, "")
}
