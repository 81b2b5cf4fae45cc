package transfer

import (
	"sync"
	"unsafe"
)

const (
	// bufferSize is the size of the largest frame.
	bufferSize = headSize + putMax
	// smallFrame is the size up to which buffers are not pooled.
	smallFrame = 32 << 10
	// bufferGrain is the step between buffer sizes. A frame holds its buffer until it is acknowledged, so an oversized
	// buffer wastes memory for a long time.
	bufferGrain = 64 << 10
	bufferSizes = (bufferSize + bufferGrain - 1) / bufferGrain
)

// buffers pools the buffers of large frames by size, so that a stream of hundreds of MB/s creates no garbage and
// touches no fresh memory.
var buffers [bufferSizes + 1]sync.Pool

// newBuffer returns a buffer with the length of a header and capacity for any payload.
func newBuffer() []byte { return getBuffer(bufferSize)[:headSize] }

// getBuffer returns n bytes with arbitrary content. n must not exceed bufferSize.
func getBuffer(n int) []byte {
	if n <= smallFrame {
		return make([]byte, n)
	}
	size := (n + bufferGrain - 1) / bufferGrain
	if kept, ok := buffers[size].Get().(*byte); ok {
		return unsafe.Slice(kept, size*bufferGrain)[:n]
	}
	return make([]byte, n, size*bufferGrain)
}

// putBuffer returns an unused buffer to the pool. It ignores sizes that getBuffer does not pool.
func putBuffer(b []byte) {
	if size := cap(b) / bufferGrain; cap(b)%bufferGrain == 0 && size > 0 && size <= bufferSizes {
		buffers[size].Put(unsafe.SliceData(b))
	}
}
