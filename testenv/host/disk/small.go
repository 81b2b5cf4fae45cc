package disk

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/host"
)

// Small is an ext4 file system in memory that a test can fill. It keeps its files while its host is down.
type Small struct {
	loop   *os.File
	number int // of the loop device
	root   int
}

// NewSmall makes an empty disk. It goes when it is closed and no host has it mounted.
func NewSmall(ctx context.Context, size int64) (*Small, error) {
	s, err := newSmall(ctx, size)
	return s, errs.WrapAs(errs.Failed, err, "make a small disk")
}

func newSmall(ctx context.Context, size int64) (*Small, error) {
	file, err := memoryFile()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if err := file.Truncate(size); err != nil {
		return nil, err
	}
	s := &Small{}
	if s.loop, s.number, err = attach(file); err != nil {
		return nil, err
	}
	said, err := exec.CommandContext(ctx, "mkfs.ext4", "-q", "-m", "0", "-O", "^has_journal", s.loop.Name()).CombinedOutput()
	if err != nil {
		s.loop.Close()
		return nil, errs.New(errs.Failed, "mkfs.ext4: %w: %s", err, bytes.TrimSpace(said)).WithNext("install e2fsprogs")
	}
	if s.root, err = mount("ext4", map[string]string{"source": s.loop.Name()}); err != nil {
		s.loop.Close()
		return nil, err
	}
	return s, nil
}

// Plug gives a host a device node for the disk. Outside /dev the node outlasts a boot, and /etc/fstab can name it.
func (s *Small) Plug(h *host.Host, node string) error {
	err := unix.Mknod(h.Path(node), unix.S_IFBLK|0o600, int(unix.Mkdev(loopMajor, uint32(s.number))))
	return errs.WrapAs(errs.Failed, err, "plug a disk into host %s", h.Name)
}

// Fill takes all free blocks with a file that has no name. Closing the file frees them.
func (s *Small) Fill() (*os.File, error) {
	fd, err := unix.Openat(s.root, ".", unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, errs.New(errs.Failed, "fill a disk: %w", err)
	}
	filler := os.NewFile(uintptr(fd), "filler")
	for at, size := int64(0), int64(64<<20); size >= blockSize; {
		switch err := unix.Fallocate(fd, 0, at, size); {
		case err == nil:
			at += size
		case errors.Is(err, unix.ENOSPC):
			size /= 2
		case !errors.Is(err, unix.EINTR):
			filler.Close()
			return nil, errs.New(errs.Failed, "fill a disk: %w", err)
		}
	}
	return filler, nil
}

// Close releases the disk.
func (s *Small) Close() error { return errors.Join(unix.Close(s.root), s.loop.Close()) }
