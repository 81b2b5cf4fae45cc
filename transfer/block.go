package transfer

import (
	"time"

	"drover/internal/errs"
)

// op identifies a Sender method.
type op uint8

const (
	opOffer op = iota
	opPlace
	opMap
	opHole
	opAbsent
	opSpace
	opDrop
	opRound
	opFrame
	opEnd
)

// item is one queued call of a Sender method.
type item struct {
	op    op
	space Space
	addr  uint64
	flags uint32
	n     uint64    // number of pages, or the round's number
	frame *outFrame // opFrame
	file  *fileSum  // opFrame: the file that this frame ends
}

// block is a batch of calls with their pages. It is the pipeline's unit of work.
type block struct {
	items []item
	data  []byte   // the items' pages, in order
	sums  []Digest // of each page
}

func newBlock() *block {
	return &block{data: make([]byte, 0, MaxRun*PageSize), sums: make([]Digest, 0, MaxRun), items: make([]item, 0, 64)}
}

func (b *block) reset() {
	clear(b.items) // drops the references to frames
	b.items, b.data, b.sums = b.items[:0], b.data[:0], b.sums[:0]
}

func (b *block) hash(d *digester) {
	for at := 0; at < len(b.data); at += PageSize {
		if page := b.data[at : at+PageSize]; isZero(page) {
			b.sums = append(b.sums, zeroDigest)
		} else {
			b.sums = d.appendOf(b.sums, page)
		}
	}
}

// pages queues a call that carries pages.
func (s *Sender) pages(i item, data []byte) error {
	if len(data) == 0 || len(data)%PageSize != 0 || len(data) > MaxRun*PageSize || i.addr%PageSize != 0 {
		return errs.New(errs.Invalid, "%d bytes at %#x of space %s are not a run of 1 to %d pages: %w", len(data), i.addr, i.space, MaxRun, ErrMisuse)
	}
	i.n = uint64(len(data) / PageSize)
	return s.add(i, data)
}

// add appends a call to the open block and submits the block when it is full.
func (s *Sender) add(i item, data []byte) error {
	line, err := s.ready()
	if err != nil {
		return err
	}
	if line.add(s.ctx, i, data) != nil {
		return s.broken()
	}
	return nil
}

// flush submits the open block.
func (s *Sender) flush() error {
	line, err := s.ready()
	if err != nil {
		return err
	}
	if line.flush(s.ctx) != nil {
		return s.broken()
	}
	return nil
}

// ready returns the pipeline, or an error if the stream has finished or failed.
func (s *Sender) ready() (*pipeline, error) {
	if s.ended {
		return nil, errs.New(errs.Conflict, "page stream of %s: it has been finished: %w", s.config.Migration, ErrMisuse)
	}
	line := s.line.Load()
	if line == nil || s.ctx.Err() != nil {
		return nil, s.broken()
	}
	return line, nil
}

// outFrame is an outgoing frame, before or after packing.
type outFrame struct {
	kind   FrameType
	buf    []byte // from newBuffer: headSize spare bytes, then the payload; nil once sealed
	sealed []byte
}

// pack seals the frame. An uncompressed frame keeps its buffer; a compressed one returns it to the pool.
func (f *outFrame) pack(p *packer, choice *chooser) {
	way, raw, began := choice.now(), len(f.buf)-headSize, time.Now()
	var inPlace bool
	buf := f.buf
	f.sealed, inPlace = p.pack(buf, f.kind, way)
	choice.packed(way, raw, len(f.sealed), time.Since(began))
	if raw >= minMeasuredFrame {
		if other, ok := choice.probe(); ok {
			sample := buf[headSize : headSize+probeSample]
			choice.compared(way, other, p.cost(sample, way), p.cost(sample, other))
		}
	}
	if !inPlace {
		putBuffer(buf)
	}
	f.buf = nil
}
