package transfer

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// put is one page of PUT.
type put struct {
	slot   uint32 // to be written
	base   uint32 // supplies the pieces that mask omits
	mask   uint8  // bit n: the piece at n*pieceSize is among pieces
	pieces []byte
}

func (p put) whole() bool { return p.mask == allPieces }

// putWriter builds a PUT frame. It places all metadata after the content, with one digest for all pages. Metadata
// compresses badly and interrupts compressible data: next to each page it would take a tenth of the frame.
type putWriter struct {
	buf     []byte   // headSize bytes of room, then the pieces; nil until the first page
	entries []byte   // of the runs that are complete
	sums    []Digest // of each page
	next    uint32   // the slot after the last page's
	base    uint32   // the slot after the last base
	run     putRun
}

// putRun is the current run: pages in consecutive slots, all whole or all patched.
type putRun struct {
	pages   uint32
	patched bool
	from    int64  // first slot minus the slot after the previous run
	bases   []byte // base and mask of each patched page
}

func (w *putWriter) empty() bool { return w.buf == nil }

// full reports whether another page might not fit.
func (w *putWriter) full() bool { return len(w.buf)-headSize > MaxRun*PageSize-PageSize }

// add appends the pieces of page that p.mask selects. sum is the page's digest.
func (w *putWriter) add(p put, sum Digest, page []byte) {
	if w.buf == nil {
		w.buf = newBuffer()
	}
	if w.run.pages == 0 || w.run.patched == p.whole() || p.slot != w.next {
		w.endRun()
		w.run.patched, w.run.from = !p.whole(), int64(p.slot)-int64(w.next)
	}
	w.run.pages++
	w.next = p.slot + 1
	w.sums = append(w.sums, sum)
	if p.whole() {
		w.buf = append(w.buf, page[:PageSize]...)
		return
	}
	w.run.bases = binary.AppendVarint(w.run.bases, int64(p.base)-int64(w.base))
	w.run.bases = append(w.run.bases, p.mask)
	w.base = p.base + 1
	for n := range pagePieces {
		if p.mask&(1<<n) != 0 {
			w.buf = append(w.buf, page[n*pieceSize:(n+1)*pieceSize]...)
		}
	}
}

func (w *putWriter) endRun() {
	if r := &w.run; r.pages > 0 {
		head := uint64(r.pages) << 1
		if r.patched {
			head |= 1
		}
		w.entries = binary.AppendUvarint(w.entries, head)
		w.entries = binary.AppendVarint(w.entries, r.from)
		w.entries = append(w.entries, r.bases...)
		r.pages, r.bases = 0, r.bases[:0]
	}
}

// finish returns the frame's buffer, which the caller then owns, and resets the writer.
func (w *putWriter) finish(d *digester) []byte {
	w.endRun()
	sum := d.ofAll(w.sums)
	b := w.buf
	b = append(b, w.entries...)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(w.entries)))
	b = append(b, sum[:]...)
	w.buf, w.entries, w.sums, w.next, w.base = nil, w.entries[:0], w.sums[:0], 0, 0
	return b
}

// putReader reads the pages of one PUT frame.
type putReader struct {
	sum     Digest  // of all pages' digests
	pieces  []byte  // unread content
	entries numbers // unread entries
	pages   uint64  // pages left in the current run
	patched bool
	next    int64
	base    int64
}

func readPut(b []byte) (r putReader, err error) {
	const tail = 4 + len(r.sum)
	if len(b) < tail {
		return r, protocol("PUT has an invalid length of %d bytes", len(b))
	}
	end := len(b) - tail
	entries := int64(binary.LittleEndian.Uint32(b[end:]))
	copy(r.sum[:], b[end+4:])
	if entries == 0 || entries > int64(end) {
		return r, protocol("PUT of %d bytes has %d bytes of entries", len(b), entries)
	}
	at := end - int(entries)
	r.pieces, r.entries = b[:at:at], b[at:end]
	return r, nil
}

// page returns the next page, whose pieces alias the frame. ok is false at the end. Trailing bytes are an error.
func (r *putReader) page() (p put, ok bool, err error) {
	if r.pages == 0 {
		if len(r.entries) == 0 {
			if len(r.pieces) != 0 {
				return p, false, protocol("PUT has %d bytes too many", len(r.pieces))
			}
			return p, false, nil
		}
		head, from := r.entries.uvarint(), r.entries.varint()
		r.pages, r.patched, r.next = head>>1, head&1 == 1, r.next+from
		if r.entries == nil || r.pages == 0 || from < -math.MaxUint32 || from > math.MaxUint32 {
			return p, false, protocol("PUT has a garbled run")
		}
	}
	r.pages--
	p.mask = allPieces
	if r.patched {
		from := r.entries.varint()
		if len(r.entries) == 0 || from < -math.MaxUint32 || from > math.MaxUint32 {
			return p, false, protocol("PUT has a garbled patch")
		}
		base := r.base + from
		p.mask, r.entries = r.entries[0], r.entries[1:]
		if base < 0 || base > math.MaxUint32 || p.mask == 0 || p.whole() {
			return p, false, protocol("PUT has a patch from slot %d of pieces %#x", base, p.mask)
		}
		p.base, r.base = uint32(base), base+1
	}
	n := bits.OnesCount8(p.mask) * pieceSize
	if r.next < 1 || r.next > math.MaxUint32 || n > len(r.pieces) {
		return p, false, protocol("PUT is too short for slot %d: pieces %#x, %d bytes left", r.next, p.mask, len(r.pieces))
	}
	p.slot, p.pieces, r.pieces = uint32(r.next), r.pieces[:n], r.pieces[n:]
	r.next++
	return p, true, nil
}

// nextRun returns one patched page, or the remaining n pages of a run of whole pages.
func (r *putReader) nextRun() (p put, n int, ok bool, err error) {
	if p, ok, err = r.page(); !ok || err != nil || r.patched {
		return p, 1, ok, err
	}
	for n = 1; r.pages > 0; n++ {
		if _, _, err := r.page(); err != nil {
			return p, n, false, err
		}
	}
	p.pieces = p.pieces[:n*PageSize]
	return p, n, true, nil
}
