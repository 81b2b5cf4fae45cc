package output

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// trimOutput limits each stream's disk usage to limit bytes (0: no limit). It punches out the oldest part, leaving
// three quarters of the limit. File size and offsets do not change, so concurrent writes are not lost.
func trimOutput(dir string, limit int64) error {
	if limit <= 0 {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for _, stream := range streams {
		info, err := root.Lstat(stream)
		if err != nil || info.Sys().(*syscall.Stat_t).Blocks*512 <= limit {
			continue
		}
		old := info.Size() - limit/4*3
		if old <= 0 { // the file system has preallocated blocks
			continue
		}
		f, err := openOutput(root, stream, os.O_RDWR)
		if err != nil {
			return err
		}
		err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, old)
		f.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// oldest returns the offset of the first complete line left in a stream's file.
func oldest(f *os.File) (int64, error) {
	at, err := unix.Seek(int(f.Fd()), 0, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO): // it has nothing
		return 0, nil
	case err != nil || at == 0:
		return 0, err
	}
	b := make([]byte, 64<<10)
	n, err := f.ReadAt(b, at)
	for i, c := range b[:n] {
		if c == '\n' {
			return at + int64(i) + 1, nil
		}
	}
	if n > 0 { // a very long line
		err = nil
	}
	return at, err
}
