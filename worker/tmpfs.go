package worker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/oldkernel"
)

// mountImages makes dir private and unswappable, because it will hold trees' memory. It mounts a tmpfs of at most limit
// bytes there, unless one is mounted already; release unmounts it if it is empty. If dir lies on another tmpfs and is
// not empty or cannot be mounted over, it is used as it is and may be swapped.
func mountImages(dir string, limit int64) (release func() error, err error) {
	if err := os.Chmod(dir, 0o700); err != nil {
		return nil, errs.New(errs.Failed, "close the image directory to others: %w", err)
	}
	in, err := inMemory(dir)
	if err != nil {
		return nil, err
	}
	asItIs := func() error { return nil }
	if in {
		if taken, err := isMountOrFull(dir); err != nil || taken {
			return asItIs, err
		}
	}
	options := "mode=0700,size=100%"
	if limit > 0 {
		options = fmt.Sprintf("mode=0700,size=%d", limit)
	}
	mount := func(options string) error {
		return unix.Mount("drover-images", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, options)
	}
	if err = unix.EINVAL; !oldkernel.Lacks(6, 4) {
		err = mount(options + ",noswap")
	}
	if errors.Is(err, unix.EINVAL) { // a kernel before 6.4 knows no such option
		err = mount(options)
	}
	switch {
	case err != nil && in:
		return asItIs, nil
	case err != nil:
		return nil, errs.New(errs.Refused, "%s is on a disk and no tmpfs can be mounted there: %w", dir, err).
			WithNext("choose a run_dir on a tmpfs: a service's memory must not reach a disk")
	}
	return func() error { return unmountImages(dir) }, nil
}

// isMountOrFull reports whether a file system is mounted at dir, or something is in it.
func isMountOrFull(dir string) (bool, error) {
	var own, parent unix.Stat_t
	if err := errors.Join(unix.Stat(dir, &own), unix.Stat(filepath.Dir(dir), &parent)); err != nil {
		return false, errs.New(errs.Failed, "look at the image directory %s: %w", dir, err)
	}
	entries, err := os.ReadDir(dir)
	return own.Dev != parent.Dev || len(entries) > 0, err
}

func inMemory(dir string) (bool, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return false, errs.New(errs.Failed, "look at the image directory %s: %w", dir, err)
	}
	return fs.Type == unix.TMPFS_MAGIC || fs.Type == unix.RAMFS_MAGIC, nil
}

// unmountImages unmounts dir unless it has content, which a held migration needs.
func unmountImages(dir string) error {
	left, err := os.ReadDir(dir)
	if err != nil || len(left) > 0 {
		return err
	}
	if err := unix.Unmount(dir, 0); err != nil && !errors.Is(err, unix.EBUSY) {
		return errs.New(errs.Failed, "unmount %s: %w", dir, err)
	}
	return nil
}
