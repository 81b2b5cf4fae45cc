package host

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/thread"
)

// Path returns the machine's path to a file of a running host, including its /run and /tmp. p must not contain absolute
// symlinks, which would lead out of the host: use /run, not /var/run.
func (h *Host) Path(p string) string {
	return filepath.Join(fmt.Sprintf("/proc/%d/root", h.Pid()), p)
}

// Install copies an executable from the machine into the host and creates its parent directories.
func (h *Host) Install(program, at string) error {
	from, err := os.Open(program)
	if err != nil {
		return errs.New(errs.NotFound, "install on host %s: %w", h.Name, err).WithNext("build it: `make build`")
	}
	defer from.Close()
	target := h.Path(at)
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return errs.New(errs.Failed, "install %s on host %s: %w", at, h.Name, err)
	}
	fresh := target + ".new" // a running program's file cannot be written to, but it can be replaced
	to, err := os.OpenFile(fresh, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o755)
	if err != nil {
		return errs.New(errs.Failed, "install %s on host %s: %w", at, h.Name, err)
	}
	_, err = io.Copy(to, from)
	if closed := to.Close(); err == nil {
		err = closed
	}
	if err == nil {
		err = os.Rename(fresh, target)
	}
	if err != nil {
		return errs.New(errs.Failed, "install %s on host %s: %w", at, h.Name, err)
	}
	return nil
}

// Share mounts a directory of the machine in the host until that goes down, as a network file system would be.
func (h *Host) Share(dir, at string) error {
	tree, err := unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return errs.New(errs.Failed, "share %s with host %s: %w", dir, h.Name, err)
	}
	defer unix.Close(tree)
	return errs.WrapAs(errs.Failed, thread.Doomed(func() error { return joinNamespaces(h.Pid()) }, func() error {
		return errors.Join(os.MkdirAll(at, 0o755), unix.MoveMount(tree, "", unix.AT_FDCWD, at, unix.MOVE_MOUNT_F_EMPTY_PATH))
	}), "share %s with host %s", dir, h.Name)
}
