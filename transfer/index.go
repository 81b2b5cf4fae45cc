package transfer

import (
	"encoding/binary"
	"math/bits"
)

// slotIndex maps digests to slots. It is a hash table with linear probing; digests are keyed, so they need no further
// hashing. It lives outside the Go heap and is not safe for concurrent use.
type slotIndex struct {
	cells []uint32 // slots, or 0 if free; the length is a power of two
	used  int
}

// indexLeast is the initial number of cells.
const indexLeast = 1 << 10

func newSlotIndex() (*slotIndex, error) {
	cells, err := slab[uint32](indexLeast)
	return &slotIndex{cells: cells}, err
}

// home returns the cell at which probing for a digest starts.
func (x *slotIndex) home(sum Digest) uint64 {
	return binary.LittleEndian.Uint64(sum[:]) & uint64(len(x.cells)-1)
}

func (x *slotIndex) find(sums []Digest, sum Digest) (slot uint32, ok bool) {
	for at := x.home(sum); x.cells[at] != 0; at = x.after(at) {
		if slot := x.cells[at]; sums[slot] == sum {
			return slot, true
		}
	}
	return 0, false
}

func (x *slotIndex) after(at uint64) uint64 { return (at + 1) & uint64(len(x.cells)-1) }

// add adds a slot whose digest is not in the index.
func (x *slotIndex) add(sums []Digest, slot uint32) error {
	if x.used >= len(x.cells)/8*7 {
		if err := x.grow(sums); err != nil {
			return err
		}
	}
	x.put(sums, slot)
	x.used++
	return nil
}

func (x *slotIndex) put(sums []Digest, slot uint32) {
	at := x.home(sums[slot])
	for x.cells[at] != 0 {
		at = x.after(at)
	}
	x.cells[at] = slot
}

// grow doubles the table.
func (x *slotIndex) grow(sums []Digest) error {
	cells, err := slab[uint32](1 << bits.Len(uint(len(x.cells))))
	if err != nil {
		return err
	}
	old := x.cells
	x.cells = cells
	for _, slot := range old {
		if slot != 0 {
			x.put(sums, slot)
		}
	}
	return freeSlab(old)
}

// remove deletes a slot, which must be in the index, and shifts back the entries that it displaced.
func (x *slotIndex) remove(sums []Digest, slot uint32) {
	at := x.home(sums[slot])
	for x.cells[at] != slot {
		at = x.after(at)
	}
	x.used--
	hole := at
	for at = x.after(at); x.cells[at] != 0; at = x.after(at) {
		home := x.home(sums[x.cells[at]])
		// Move the entry unless the hole lies before its home, allowing for wraparound.
		if mask := uint64(len(x.cells) - 1); (at-home)&mask >= (at-hole)&mask {
			x.cells[hole] = x.cells[at]
			hole = at
		}
	}
	x.cells[hole] = 0
}
