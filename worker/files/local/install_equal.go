package local

import (
	"bytes"
	"io"
	"maps"
	"os"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/files/mirror"
)

func openFile(at string) (*os.File, error) {
	return os.OpenFile(at, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOATIME, 0)
}

func readHead(at string) ([]byte, error) {
	const most = 16 << 20
	f, err := openFile(at)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, most))
}

func sameAttributes(a, b *mirror.Attributes) bool {
	withoutLabels := func(all map[string][]byte) map[string][]byte {
		all = maps.Clone(all)
		maps.DeleteFunc(all, func(name string, _ []byte) bool { return mirror.IsHostsLabel(name) })
		return all
	}
	return a.Mode == b.Mode && a.UID == b.UID && a.GID == b.GID && a.Device == b.Device && a.Link == b.Link &&
		maps.EqualFunc(withoutLabels(a.Extended), withoutLabels(b.Extended), bytes.Equal)
}

func sameContent(one, other string) (bool, error) {
	a, err := openFile(one)
	if err != nil {
		return false, err
	}
	defer a.Close()
	b, err := openFile(other)
	if err != nil {
		return false, err
	}
	defer b.Close()
	const piece = 32 << 10
	var x, y [piece]byte
	for {
		n, errA := io.ReadFull(a, x[:])
		m, errB := io.ReadFull(b, y[:])
		if err := errs.Except(errA, io.EOF, io.ErrUnexpectedEOF); err != nil {
			return false, err
		}
		if err := errs.Except(errB, io.EOF, io.ErrUnexpectedEOF); err != nil || !bytes.Equal(x[:n], y[:m]) {
			return false, err
		}
		if n < piece {
			return true, nil
		}
	}
}
