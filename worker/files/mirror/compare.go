package mirror

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/crypto/atrest"
	"drover/internal/crypto/blocksum"
	"drover/worker/files/mirror/cachewatch"
)

// comparer finds the blocks of files that the copy does not have. It reads several chunks at once.
type comparer struct {
	digests  *blocksum.Summer
	buffers  []piece
	out      writer
	compared int64 // bytes that were read
	sent     int64
	changes  int // data and hole records written
	budget   int // further digests allowed; negative if some were dropped
	longest  File
	again    bool // the next pass will compare the file again
	sharedFD bool // the file is read through a descriptor that is shared with the tree (filelock.File)
	waiting  int  // how many buffers hold a queued piece

	names     int // how many names were examined
	scanned   error
	noEvents  error
	listening time.Duration
}

// piece is one chunk being compared.
type piece struct {
	number int64
	from   int // the part of the chunk that has data, on block boundaries but for the file's end
	to     int
	data   []byte
	sums   []digest
	same   bool // the copy already has the whole piece
	err    error
}

// newComparer returns a comparer for one pass, reusing the previous pass's buffers.
func (s *Source) newComparer(out io.Writer) *comparer {
	if s.out == nil {
		s.out, s.buffers = bufio.NewWriterSize(nil, 64<<10), make([]piece, min(runtime.GOMAXPROCS(0), 4))
	}
	s.out.Reset(out)
	return &comparer{digests: s.digests, out: writer{s.out}, buffers: s.buffers}
}

// worthMapping is the smallest changing file that stays mapped, so that the next pass can compare it without copying.
const worthMapping = 2 * chunk

// file compares the given parts of a file with the copy and sends the differences. It returns the holes among them.
func (c *comparer) file(
	ctx context.Context, f *atrest.File, size int64, parts []cachewatch.Range, has *content,
) (holes []cachewatch.Range, err error) {
	next := extent
	if c.sharedFD {
		next = sharedExtent
	} else if size >= worthMapping && f.Plain() && (c.again || len(has.more) > 0) {
		_ = has.mapped.Cover(f.OS(), size) // on failure the file is read with pread instead
	}
	var data, hole int64 // the next extent
	for _, part := range parts {
		var end int64
		for at := part.Start; at < part.End; at = end {
			if at >= hole {
				if data, hole, err = f.Extent(at, size, next); err != nil {
					return nil, err
				}
			}
			if at < data {
				end = min(data, part.End)
				holes = append(holes, cachewatch.Range{Start: at, End: end})
				err = c.hole(at, end, size, has)
			} else {
				end = min(hole, part.End, (at/chunk+1)*chunk)
				err = c.add(f, at, end, has)
			}
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return nil, err
			}
		}
	}
	return holes, c.flush(f, has)
}

// smallPiece is the size up to which a piece is not worth a goroutine.
const smallPiece = 64 << 10

// add queues part of one chunk for comparison.
func (c *comparer) add(f *atrest.File, at, end int64, has *content) error {
	n := at / chunk
	if c.waiting > 0 && c.buffers[c.waiting-1].number == n { // the previous piece is of the same chunk, and changes its digests
		if err := c.flush(f, has); err != nil {
			return err
		}
	}
	p := &c.buffers[c.waiting]
	p.number, p.from, p.to = n, int(at-n*chunk), int(end-n*chunk)
	if c.waiting++; c.waiting == len(c.buffers) || end-at <= smallPiece {
		return c.flush(f, has)
	}
	return nil
}

// flush compares the pieces that wait.
func (c *comparer) flush(f *atrest.File, has *content) error {
	pieces := c.buffers[:c.waiting]
	c.waiting = 0
	return c.chunks(f, pieces, has)
}

// extent finds the next data from at on, and where it ends, on block boundaries. A file system that knows no holes has
// one extent.
func extent(f *os.File, at, size int64) (data, end int64, err error) {
	data, err = unix.Seek(int(f.Fd()), at, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return size, size, nil
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.EOPNOTSUPP):
		return at, size, nil
	case err != nil:
		return 0, 0, &os.PathError{Op: "look for holes in", Path: f.Name(), Err: err}
	}
	end, err = unix.Seek(int(f.Fd()), data, unix.SEEK_HOLE)
	if errors.Is(err, unix.ENXIO) { // the file was just truncated
		return size, size, nil
	}
	if err != nil {
		return 0, 0, &os.PathError{Op: "look for holes in", Path: f.Name(), Err: err}
	}
	data = max(at, data/block*block)
	return min(data, size), min((end+block-1)/block*block, size), nil
}

// hole sends hole records for the blocks in [from, to) in which the copy still has content.
func (c *comparer) hole(from, to, size int64, has *content) error {
	if from >= to {
		return nil
	}
	for _, n := range has.within(from, to) {
		sums := has.chunk(n)
		start := max(from-n*chunk, 0) / block
		end := min((to-n*chunk+block-1)/block, int64(len(sums)))
		for i := start; i < end; i++ {
			first := i
			for i < end && sums[i] != (digest{}) {
				sums[i] = digest{}
				i++
			}
			if i > first {
				c.changes++
				if err := c.out.record(record{Do: doHole, At: n*chunk + first*block, Size: min((i-first)*block, size-n*chunk-first*block)}, nil); err != nil {
					return err
				}
			}
		}
		has.set(n, trimmed(sums))
	}
	return nil
}

// trimmed drops the holes at the end.
func trimmed(sums []digest) []digest {
	for len(sums) > 0 && sums[len(sums)-1] == (digest{}) {
		sums = sums[:len(sums)-1]
	}
	return sums
}

// chunks compares pieces of a file, all at once, and sends what differs in their order.
func (c *comparer) chunks(f *atrest.File, pieces []piece, has *content) error {
	if len(pieces) == 1 {
		c.comparePiece(&pieces[0], f, has)
	} else {
		var all sync.WaitGroup
		for i := range pieces {
			all.Go(func() { c.comparePiece(&pieces[i], f, has) })
		}
		all.Wait()
	}
	for i := range pieces {
		if err := pieces[i].err; err != nil {
			return err
		}
		c.compared += int64(pieces[i].to - pieces[i].from)
		if pieces[i].same {
			continue
		}
		if err := c.differing(&pieces[i], has); err != nil {
			return err
		}
	}
	return nil
}

// comparePiece sets p.same if the file's mapping shows that the copy already has the piece. Otherwise it reads the
// piece and computes its digests.
func (c *comparer) comparePiece(p *piece, f *atrest.File, has *content) {
	_, _ = f.OS().ReadAt(make([]byte, 1), p.number*chunk+int64(p.from)) // waits for a write in progress; on XFS, reading the mapping does not
	sums := has.chunk(p.number)
	if p.same = len(sums) >= (p.to+block-1)/block && p.equal(c.digests, &has.mapped, sums[p.from/block:]); p.same {
		return
	}
	p.read(f, c.digests)
	if c.again {
		has.mapped.Touch(p.number*chunk+int64(p.from), p.number*chunk+int64(p.to))
	}
}

// equal reports whether a piece is mapped and has these digests.
func (p *piece) equal(d *blocksum.Summer, m *image.MappedFile, sums []digest) (same bool) {
	start := p.number * chunk
	return m.View(start+int64(p.from), start+int64(p.to), func(b []byte) {
		for same = true; same && len(b) > 0; b, sums = b[min(block, len(b)):], sums[1:] {
			same = d.Sum(b[:min(block, len(b))]) == sums[0]
		}
	}) && same
}

// read reads a piece and computes its digests.
func (p *piece) read(f *atrest.File, d *blocksum.Summer) {
	p.data = slices.Grow(p.data[:0], p.to-p.from)[:p.to-p.from]
	n, err := f.ReadAt(p.data, p.number*chunk+int64(p.from))
	if errors.Is(err, io.EOF) { // the file was truncated meanwhile; the next pass examines it again
		err = nil
	}
	p.data, p.err, p.sums = p.data[:n], err, p.sums[:0]
	for at := 0; at < n; at += block {
		p.sums = append(p.sums, d.Sum(p.data[at:min(at+block, n)]))
	}
}

// differing sends the blocks of a piece that the copy does not have.
func (c *comparer) differing(p *piece, has *content) error {
	sums, first := has.chunk(p.number), p.from/block
	if most := first + len(p.sums); most > len(sums) {
		grown := make([]digest, most)
		copy(grown, sums)
		sums = grown
	}
	// After a short read, the copy may have been cut within one of the blocks that were not read.
	for i := first + len(p.sums); i < min(len(sums), (p.to+block-1)/block); i++ {
		if sums[i] != (digest{}) {
			sums[i] = digest{1} // that of no content
		}
	}
	for i := 0; i < len(p.sums); i++ {
		from := i
		for i < len(p.sums) && sums[first+i] != p.sums[i] {
			sums[first+i] = p.sums[i]
			i++
		}
		if i == from {
			continue
		}
		data := p.data[from*block : min(i*block, len(p.data))]
		c.sent += int64(len(data))
		c.changes++
		if err := c.out.record(record{Do: doData, At: p.number*chunk + int64(p.from+from*block), Size: int64(len(data))}, data); err != nil {
			return err
		}
	}
	if c.budget -= len(sums) - len(has.chunk(p.number)); c.budget >= 0 {
		has.set(p.number, sums)
	}
	return nil
}
