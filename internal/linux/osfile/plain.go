package osfile

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// OpenPlain is os.OpenFile for a file that never blocks. It does not try to register the file with Go's poller, which
// is most of the cost of reading a small file in memory or in /proc.
func OpenPlain(path string, flags int, mode uint32) (*os.File, error) {
	for {
		fd, err := unix.Open(path, flags|unix.O_CLOEXEC, mode)
		if err == nil {
			return os.NewFile(uintptr(fd), path), nil
		}
		if !errors.Is(err, unix.EINTR) {
			return nil, &fs.PathError{Op: "open", Path: path, Err: err}
		}
	}
}

// ReadPlain is os.ReadFile for a file that never blocks. See OpenPlain.
func ReadPlain(path string) ([]byte, error) {
	f, err := OpenPlain(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// WritePlain is os.WriteFile for a file that never blocks. See OpenPlain.
func WritePlain(path string, content []byte, mode uint32) error {
	f, err := OpenPlain(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Close())
}
