package transfer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"math/bits"

	"drover/internal/errs"
)

// mapPages is the number of pages after which a MAP frame is sent, so that the target can apply it while the next is
// planned.
const mapPages = 1 << 15

// planner turns calls into frames, based on what the target already has. It is not safe for concurrent use.
type planner struct {
	limit   uint32
	table   *pageTable
	seed    maphash.Seed // of the pieces' hashes
	sum     *manifest
	root    [32]byte // once the end is planned
	count   *counters
	emit    func(*outFrame) error
	digest  *digester
	puts    putWriter // PUT being filled
	maps    []byte    // MAP being filled, nil if none
	last    uint32    // for appendEntry, within maps
	named   int       // pages in maps
	places  []byte    // PLACE being filled, nil if none
	placed  uint32    // for appendEntry, within places
	placing Space     // the space that places describes
	space   Space
	began   bool // space is valid
	above   uint64
	mapped  map[Space]bool
	slots   [MaxRun]uint32
	sums    [MaxRun]Digest
}

// newPlanner makes a planner, whose table must be closed.
func newPlanner(limit uint32, digest *digester, count *counters, emit func(*outFrame) error) (*planner, error) {
	table, err := newPageTable(limit)
	if err != nil {
		return nil, err
	}
	p := &planner{limit: limit, table: table, digest: digest, seed: maphash.MakeSeed(), sum: newManifest(), count: count, emit: emit, mapped: map[Space]bool{}}
	p.table.rows[0].pieces = sumPieces(p.seed, zeros[:PageSize])
	return p, nil
}

// block plans a block's calls in their order.
func (p *planner) block(b *block) error {
	page := 0
	for _, i := range b.items {
		var data []byte
		var sums []Digest
		if i.op == opOffer || i.op == opPlace || i.op == opMap {
			n := int(i.n)
			data, sums = b.data[page*PageSize:(page+n)*PageSize], b.sums[page:page+n]
			page += n
		}
		if err := p.item(i, data, sums); err != nil {
			return err
		}
	}
	return nil
}

func (p *planner) item(i item, data []byte, sums []Digest) error {
	switch i.op {
	case opOffer:
		return p.hold(i, data, sums)
	case opPlace:
		if err := p.hold(i, data, sums); err != nil {
			return err
		}
		return p.place(entry{i.addr, 0, int(i.n), p.slots[:i.n]}, i.space)
	case opMap:
		if err := p.hold(i, data, sums); err != nil {
			return err
		}
		return p.enter(entry{i.addr, i.flags, int(i.n), p.slots[:i.n]}, i.space, sums)
	case opHole:
		return p.hole(i)
	case opAbsent:
		return p.enter(entry{i.addr, i.flags, int(i.n), nil}, i.space, nil)
	case opSpace:
		return p.begin(i.space)
	case opDrop:
		p.table.drop(i.space)
		return nil
	case opRound:
		defer p.table.endRound()
		return p.small(fRound, binary.LittleEndian.AppendUint32(nil, uint32(i.n)))
	case opFrame:
		if i.file != nil {
			p.sum.file(i.file.kind, i.file.meta, i.file.size, i.file.sum)
		}
		if err := p.flush(); err != nil {
			return err
		}
		return p.emit(i.frame)
	case opEnd:
		p.root = p.sum.root()
		return p.small(fEnd, p.root[:])
	}
	panic(fmt.Sprintf("transfer: unknown op %d", i.op)) //nolint:forbidigo // ops are made in this package alone
}

// hold records the pages in the table, plans to send new content and stores the pages' slots in p.slots.
func (p *planner) hold(i item, data []byte, sums []Digest) error {
	n := pageCount{offered: uint64(len(sums))}
	for at, sum := range sums {
		h, err := p.table.hold(i.space, i.addr+uint64(at)*PageSize, sum)
		if errors.Is(err, ErrSlots) {
			return errs.New(errs.Refused, "page %#x of space %s: %w (%d pages)", i.addr, i.space, err, p.limit).
				WithNext("free memory on the target, or choose another one")
		} else if err != nil {
			return err
		}
		p.slots[at] = h.slot
		if h.slot == 0 {
			n.zero++
		}
		if h.met { // lets later changes of a cached page be sent as patches
			n.found++
			p.table.rows[h.slot].pieces = sumPieces(p.seed, data[at*PageSize:(at+1)*PageSize])
		}
		if !h.put {
			continue
		}
		n.sent++
		left, err := p.send(h, sum, data[at*PageSize:(at+1)*PageSize])
		if err != nil {
			return err
		}
		if left > 0 {
			n.patched++
			n.saved += uint64(left)
		}
	}
	p.count.pages(n, uint64(p.table.next-1))
	return nil
}

// send plans a page, as a patch if its base is similar enough. It returns the number of bytes saved.
func (p *planner) send(h holding, sum Digest, page []byte) (left int, err error) {
	rows := p.table.rows
	pieces := sumPieces(p.seed, page)
	e := put{slot: h.slot, mask: pieces.differ(&rows[h.base].pieces)}
	rows[h.slot].pieces = pieces // the base may be this slot
	// If no piece differs although the page does, a piece hash has collided. Send the whole page.
	if n := bits.OnesCount8(e.mask); h.had && n > 0 && n <= patchMost {
		e.base, left = h.base, PageSize-n*pieceSize
	} else {
		e.mask = allPieces
	}
	p.puts.add(e, sum, page)
	if p.puts.full() {
		return left, p.flushPuts()
	}
	return left, nil
}

// hole maps pages to the slots that they had when they were last offered.
func (p *planner) hole(i item) error {
	if n := p.table.slotsAt(i.space, i.addr, p.slots[:i.n]); n < i.n {
		return errs.New(errs.Failed, "page %#x of space %s: %w", i.addr+n*PageSize, i.space, ErrNeverOffered)
	}
	for n, slot := range p.slots[:i.n] {
		p.sums[n] = p.table.sums[slot] // that of slot 0 is zeroDigest
	}
	return p.enter(entry{i.addr, i.flags, int(i.n), p.slots[:i.n]}, i.space, p.sums[:i.n])
}

// enter plans a map entry, after the PUTs it needs.
func (p *planner) enter(e entry, s Space, sums []Digest) error {
	if !p.began || p.space != s {
		if err := p.begin(s); err != nil {
			return err
		}
	}
	if e.addr < p.above {
		return errs.New(errs.Failed, "page %#x of space %s comes after %#x: %w", e.addr, s, p.above, ErrMisuse)
	}
	p.above = e.addr + uint64(e.pages)*PageSize
	p.sum.run(s, e.addr, e.flags, e.pages, sums)
	if p.maps == nil {
		p.maps, p.last, p.named = getBuffer(headSize + mapMax)[:headSize], 0, 0
	}
	p.maps = appendEntry(p.maps, e, &p.last)
	if p.named += e.pages; len(p.maps)-headSize > mapMax-entryMax || p.named >= mapPages {
		return p.flush()
	}
	return nil
}

// place plans an entry of PLACE, after the PUTs it needs.
func (p *planner) place(e entry, s Space) error {
	if p.places != nil && p.placing != s {
		if err := p.flush(); err != nil {
			return err
		}
	}
	if p.places == nil {
		p.places, p.placed, p.placing = append(newBuffer(), s.encode()...), 0, s
	}
	p.places = appendEntry(p.places, e, &p.placed)
	if len(p.places)-headSize > mapMax-entryMax {
		return p.flush()
	}
	return nil
}

// begin plans the start of a space.
func (p *planner) begin(s Space) error {
	if p.mapped[s] {
		return errs.New(errs.Failed, "space %s is mapped a second time: %w", s, ErrMisuse)
	}
	p.mapped[s] = true
	p.space, p.began, p.above = s, true, 0
	return p.small(fSpace, s.encode())
}

// small emits an uncompressed frame after everything planned so far.
func (p *planner) small(t FrameType, payload []byte) error {
	if err := p.flush(); err != nil {
		return err
	}
	return p.emit(&outFrame{kind: t, sealed: plainFrame(t, payload)})
}

func (p *planner) flushPuts() error {
	if p.puts.empty() {
		return nil
	}
	return p.emit(&outFrame{kind: fPut, buf: p.puts.finish(p.digest)})
}

// flush emits the frames being filled: first the pages, then the entries that name them.
func (p *planner) flush() error {
	if err := p.flushPuts(); err != nil {
		return err
	}
	if buf := p.places; buf != nil {
		p.places = nil
		if err := p.emit(&outFrame{kind: fPlace, buf: buf}); err != nil {
			return err
		}
	}
	if p.maps == nil {
		return nil
	}
	buf := p.maps
	p.maps = nil
	return p.emit(&outFrame{kind: fMap, buf: buf})
}
