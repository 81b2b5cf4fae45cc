package resources

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Images returns a workload's image directory.
func (h *Host) Images(name string) string { return filepath.Join(h.RunDir, "images", name) }

// MakeImages creates the image directory. Images contain a tree's secrets and must stay off the disk, so a tmpfs is
// mounted there unless the run directory is on one.
func (h *Host) MakeImages(name string) error {
	dir := h.Images(name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return errs.New(errs.Failed, "make the images' directory: %w", err)
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return err
	}
	if fs.Type == unix.TMPFS_MAGIC {
		return nil
	}
	if err := unix.Mount("drover-images", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=700,size=100%"); err != nil {
		return errs.New(errs.Failed, "mount memory for images at %s: %w", dir, err)
	}
	return nil
}

// RemoveImages removes the image directory, if it exists.
func (h *Host) RemoveImages(name string) error {
	dir := h.Images(name)
	if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return errs.New(errs.Failed, "unmount %s: %w", dir, err)
	}
	return os.RemoveAll(dir)
}
