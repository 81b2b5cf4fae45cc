package transfer

import (
	"errors"

	"drover/internal/errs"
)

// regionPages is the number of pages in a region: 2 MiB, like the last level of a page table.
const regionPages = 512

type region [regionPages]uint32

// pageTable is the sender's model of the target's slots: the digest and reference count of each slot, and the slot of
// each address. Slot 0 is the zero page. It is not safe for concurrent use.
//
// An unreferenced slot keeps its content, and can match again, until a later round reuses it. A slot referenced during
// a round goes to no other address in that round. The final pass maps each address once and never ends its round, so a
// mapped slot is never overwritten. The target's Store enforces that too.
type pageTable struct {
	limit  uint32 // highest slot
	next   uint32 // lowest slot never used
	spaces map[Space]map[uint64]*region
	rows   []slotRow // by slot, to limit; outside Go's heap, as are sums, listed and index
	sums   []Digest  // by slot; separate from rows because the index and the final pass read only this
	listed []bool    // by slot: it is in free or dying
	index  *slotIndex
	free   []uint32 // released in earlier rounds; may have been referenced again since
	dying  []uint32 // released in this round; likewise
	round  uint32   // the current round, from 1
	cached cachedSlots
}

// slotRow is what is known of one slot.
type slotRow struct {
	pieces pieceSums
	uses   uint32 // how many addresses hold it
	left   uint32 // round in which uses last dropped to 0; 0 if never; or untouched
}

// newPageTable returns a table, which the caller must close.
func newPageTable(limit uint32) (*pageTable, error) {
	t := &pageTable{limit: limit, next: 1, round: 1, spaces: map[Space]map[uint64]*region{}, cached: cachedSlots{room: limit}}
	var rowsErr, sumsErr, listErr, indexErr error
	t.rows, rowsErr = slab[slotRow](int(limit) + 1)
	t.sums, sumsErr = slab[Digest](int(limit) + 1)
	t.listed, listErr = slab[bool](int(limit) + 1)
	t.index, indexErr = newSlotIndex()
	if err := errors.Join(rowsErr, sumsErr, listErr, indexErr); err != nil {
		return nil, errs.New(errs.Failed, "reserve a table of %d pages: %w", limit, errors.Join(err, t.close()))
	}
	return t, nil
}

// close frees the table's memory. Call it once.
func (t *pageTable) close() error {
	return errors.Join(freeSlab(t.rows), freeSlab(t.sums), freeSlab(t.listed), freeSlab(t.index.cells))
}

// unknown marks an address that was never offered. A region stores slot numbers plus one.
const unknown = 0

func (t *pageTable) cell(s Space, addr uint64) *uint32 {
	page := addr / PageSize
	regions := t.spaces[s]
	r := regions[page/regionPages]
	if r == nil {
		if regions == nil {
			regions = map[uint64]*region{}
			t.spaces[s] = regions
		}
		r = new(region)
		regions[page/regionPages] = r
	}
	return &r[page%regionPages]
}

// slotsAt fills slots with the slots of the pages starting at addr. It stops at a page that was never offered and
// returns the number found.
func (t *pageTable) slotsAt(s Space, addr uint64, slots []uint32) (n uint64) {
	var r *region
	for page := addr / PageSize; n < uint64(len(slots)); n, page = n+1, page+1 {
		if n == 0 || page%regionPages == 0 {
			r = t.spaces[s][page/regionPages]
		}
		if r == nil || r[page%regionPages] == unknown {
			break
		}
		slots[n] = r[page%regionPages] - 1
	}
	return n
}

// holding describes the slot assigned to an address.
type holding struct {
	slot uint32
	put  bool   // the page must be sent
	base uint32 // the address's previous slot; no other address writes it in this round
	had  bool   // there is a base
	met  bool   // first use of a slot from the page cache
}

// hold records that addr now has the content with that digest.
func (t *pageTable) hold(s Space, addr uint64, sum Digest) (h holding, err error) {
	c := t.cell(s, addr)
	if own := *c - 1; *c != unknown && t.sums[own] == sum { // half of a later round's pages have not changed
		return holding{slot: own, base: own, had: true}, nil
	}
	if sum != zeroDigest {
		var ok bool
		if h.slot, ok = t.index.find(t.sums, sum); !ok {
			if h.slot, err = t.slotFor(*c); err != nil {
				return h, err
			}
			t.sums[h.slot], h.put = sum, true
			if err := t.index.add(t.sums, h.slot); err != nil {
				return h, errs.New(errs.Failed, "make room for an index of %d pages: %w", 2*t.next, err)
			}
		}
		row := &t.rows[h.slot]
		if row.uses++; row.left == untouched {
			row.left, h.met = 0, true
		}
	}
	if *c != unknown {
		h.base, h.had = *c-1, true
		t.unref(h.base)
	}
	*c = h.slot + 1
	return h, nil
}

// slotFor finds a slot for the new content of the address whose cell is given. It overwrites the address's old slot
// unless another address shares that. The store then stays as small as the tree and sorted by address, which keeps the
// final page map short: that is sent while the tree is frozen.
func (t *pageTable) slotFor(cell uint32) (uint32, error) {
	if own := cell - 1; cell != unknown && own != 0 && t.rows[own].uses == 1 {
		t.forget(own)
		return own, nil
	}
	return t.take()
}

// take finds a slot for new content.
func (t *pageTable) take() (uint32, error) {
	for len(t.free) > 0 {
		slot := t.free[0]
		t.free = t.free[1:]
		row := &t.rows[slot]
		if row.uses == 0 && row.left == t.round { // referenced and released again in this round
			t.dying = append(t.dying, slot)
			continue
		}
		t.listed[slot] = false
		if row.uses == 0 {
			t.forget(slot)
			return slot, nil
		}
	}
	if t.next > t.cached.room {
		if slot, ok := t.evictCached(); ok {
			return slot, nil
		}
	}
	if t.next > t.limit {
		return 0, ErrSlots
	}
	t.next++
	return t.next - 1, nil
}

// forget removes an unreferenced slot from the index.
func (t *pageTable) forget(slot uint32) {
	if t.sums[slot] != zeroDigest {
		t.index.remove(t.sums, slot)
		t.sums[slot] = zeroDigest
	}
}

// unref decrements a slot's reference count.
func (t *pageTable) unref(slot uint32) {
	if slot == 0 {
		return
	}
	row := &t.rows[slot]
	if row.uses--; row.uses > 0 {
		return
	}
	row.left = t.round
	if !t.listed[slot] {
		t.listed[slot] = true
		t.dying = append(t.dying, slot)
	}
}

// drop forgets a space and releases its slots.
func (t *pageTable) drop(s Space) {
	for _, r := range t.spaces[s] {
		for _, c := range r {
			if c != unknown {
				t.unref(c - 1)
			}
		}
	}
	delete(t.spaces, s)
}

// endRound makes the slots released in this round reusable.
func (t *pageTable) endRound() {
	t.releaseCached()
	t.free = append(t.free, t.dying...)
	t.dying = nil
	t.round++
}
