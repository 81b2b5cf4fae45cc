package repository

import (
	"bytes"
	"crypto/subtle"
	"errors"
	"slices"
)

// A program that changes a hundredth of its data changes a few bytes in many more of its pages. Such a block is stored as
// its base, which is the whole block that the previous snapshot has at that place, and a patch: the XOR of the two. A
// patch is a block like any other, and shrinks to the bytes that differ. No patch is the base of another.

const (
	leastPatched = 16 * blockSize // the size of a file whose bases are remembered
	maxChanged   = blockSize / 2  // bytes; a block with more becomes the new base
)

// errBase ends a save that has found a pack damaged, which it may have relied on.
var errBase = errors.New("the base of a block cannot be read")

// piece is a block that is being saved. If it has a base, its content is the patch.
type piece struct {
	at      int64
	content []byte
	sum     sum
	base    place
}

// extent is consecutive blocks of a file and of a pack.
type extent struct {
	ref
	count int64
}

// bases is the whole blocks of the previous snapshot.
type bases struct {
	files map[string][]extent
	left  []extent // of the current file
	buf   []byte
}

// findBases returns the bases in the last snapshot, or nil if that cannot be read.
func (s *saver) findBases() *bases {
	all, err := s.r.headersOf(s.ctx, s.catalog.listing)
	if err != nil || len(all) == 0 {
		return nil
	}
	last, err := s.r.openBody(s.ctx, s.key, all[len(all)-1])
	if err != nil {
		return nil
	}
	found, file := &bases{files: map[string][]extent{}}, ""
	err = last.each(s.ctx, func(e *Entry) (bool, error) { file = e.Path; return e.Size >= leastPatched, nil }, func(block ref) error {
		all := found.files[file]
		switch n := len(all) - 1; {
		case block.patch:
		case n >= 0 && block == all[n].block(all[n].count):
			all[n].count++
		default:
			found.files[file] = append(all, extent{block, 1})
		}
		return nil
	})
	if err != nil {
		return nil
	}
	return found
}

func (e extent) block(i int64) ref {
	return ref{at: e.at + i*blockSize, id: e.id, number: e.number + uint16(i)}
}

// baseAt returns the usable base at an offset of the current file. The offsets must rise.
func (s *saver) baseAt(at int64) (place, bool) {
	b := s.bases
	for len(b.left) > 0 && b.left[0].at+b.left[0].count*blockSize <= at {
		b.left = b.left[1:]
	}
	if len(b.left) == 0 || b.left[0].at > at {
		return place{}, false
	}
	block := b.left[0].block((at - b.left[0].at) / blockSize)
	base, found := s.catalog.find(block.id, block.number)
	return base, found && !s.catalog.listing.damaged[base.object] && len(base.sums) >= s.least
}

// patch turns the new ones of some blocks into patches, if they differ little from their bases.
func (s *saver) patch(all []piece) error {
	if s.bases == nil || len(s.bases.left) == 0 {
		return nil
	}
	s.bases.buf = slices.Grow(s.bases.buf[:0], len(all)*blockSize)[:len(all)*blockSize]
	var wants []want
	for i := range all {
		if _, known := s.known.find(all[i].sum); known {
			continue
		}
		if base, ok := s.baseAt(all[i].at); ok {
			all[i].base, wants = base, append(wants, want{at: base, into: s.bases.buf[i*blockSize:][:blockSize]})
		}
	}
	if failed, err := (&fetcher{catalog: s.catalog}).read(s.ctx, wants); len(failed) > 0 {
		return errBase
	} else if err != nil {
		return err
	}
	for i := range all {
		p, diff := &all[i], s.bases.buf[i*blockSize:][:blockSize]
		if p.base.pack == nil {
			continue
		}
		if subtle.XORBytes(diff, diff, p.content); blockSize-bytes.Count(diff, []byte{0}) > maxChanged {
			p.base = place{}
		} else {
			p.content, p.sum = diff, s.key.sum(diff)
		}
	}
	return nil
}
