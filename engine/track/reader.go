package track

import (
	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// Limits of one batch. Batching lets many small ranges share a system call.
const (
	readPages  = 64  // small enough to stay in the CPU cache until it is emitted
	readRanges = 512 // below the kernel's IOV_MAX of 1024
)

// reader reads scattered ranges of a process's memory in batches and emits them. Readers can use the same buffer in
// turn.
type reader struct {
	process *process
	space   image.Space
	emit    func(image.Space, uint64, []byte) error
	emitted *uint64 // counts pages
	lost    func(addr uint64)
	failed  bool // emit returned an error

	buf    []byte // readPages long
	filled int
	ranges []unix.RemoteIovec
}

// begin selects a process and discards unflushed ranges.
func (r *reader) begin(p *process, sp image.Space, emitted *uint64) {
	r.process, r.space, r.emitted = p, sp, emitted
	r.ranges, r.filled = r.ranges[:0], 0
}

// add queues a range and flushes when the batch is full. Unreadable pages are reported to r.lost.
func (r *reader) add(start, end uint64) error {
	for start < end {
		n := min(end-start, maxRun*image.PageSize, uint64(len(r.buf)-r.filled))
		r.ranges = append(r.ranges, unix.RemoteIovec{Base: uintptr(start), Len: int(n)})
		r.filled += int(n)
		start += n
		if r.filled == len(r.buf) || len(r.ranges) == readRanges {
			if err := r.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *reader) addAll(ranges []span) error {
	for _, s := range ranges {
		if err := r.add(s.start, s.end); err != nil {
			return err
		}
	}
	return nil
}

// flush reads and emits what has been added.
func (r *reader) flush() error {
	if len(r.ranges) == 0 {
		return nil
	}
	ranges, b := r.ranges, r.buf[:r.filled]
	r.ranges, r.filled = r.ranges[:0], 0
	whole := r.process.readAll(b, ranges)
	for _, one := range ranges {
		part := b[:one.Len]
		b = b[one.Len:]
		if whole {
			if err := r.hand(uint64(one.Base), part); err != nil {
				return err
			}
		} else if err := r.pieces(uint64(one.Base), part); err != nil {
			return err
		}
	}
	return nil
}

// pieces is the slow path for a range that is partly unmapped or read-protected.
func (r *reader) pieces(addr uint64, b []byte) error {
	there := r.process.read(addr, b)
	from := 0
	for i := 0; i <= len(b); i += image.PageSize {
		if i < len(b) && there(i/image.PageSize) {
			continue
		}
		if from < i {
			if err := r.hand(addr+uint64(from), b[from:i]); err != nil {
				return err
			}
		}
		if i < len(b) {
			r.lost(addr + uint64(i))
		}
		from = i + image.PageSize
	}
	return nil
}

func (r *reader) hand(addr uint64, b []byte) error {
	*r.emitted += uint64(len(b) / image.PageSize)
	err := r.emit(r.space, addr, b)
	r.failed = err != nil
	return err
}
