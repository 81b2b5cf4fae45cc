package mirror

import (
	"bytes"
	"errors"
	"io"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// beyondAll is an offset at which a search for data fails, and so leaves the file's offset alone.
const beyondAll = math.MaxInt64

// sharedExtent is extent for a file whose offset belongs to the holder of a lease, and must not move. It takes a
// chunk of zeros in a sparse file for a hole.
func sharedExtent(f *os.File, at, size int64) (data, end int64, err error) {
	_, _ = unix.Seek(int(f.Fd()), beyondAll, unix.SEEK_DATA) // waits for a write in progress, as extent does
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil || st.Blocks*512 >= size {
		return at, size, err
	}
	buf := make([]byte, min(chunk, size))
	for ; at < size; at = end {
		end = min((at/chunk+1)*chunk, size)
		n, err := f.ReadAt(buf[:end-at], at)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, 0, err
		}
		if bytes.Count(buf[:n], []byte{0}) < n {
			return at, end, nil
		}
	}
	return size, size, nil
}
