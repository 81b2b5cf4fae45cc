package mirror

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
)

// An encoded Inventory is a series of entries, and a later one overrides an earlier one. So its changes can be appended.
// Numbers are varints, and a text follows its length.
const (
	entryName = 1 + iota // directory, item or 0 for none, its kind, the name
	entryItem            // item, dated, mtime, size, attrSum, leads
	entrySum             // item, segment, the two words of its sum
	entryLast            // the highest number that an item has had
)

func appendName(b []byte, n name, it *item) []byte {
	if it == nil {
		it = &item{}
	}
	return appendText(appendNumbers(b, entryName, n.dir.number, it.number, uint64(it.kind)), n.base)
}

func appendItem(b []byte, it *item) []byte {
	dated := uint64(0)
	if it.dated {
		dated = 1
	}
	b = appendNumbers(b, entryItem, it.number, dated, uint64(it.mtime), uint64(it.size))
	return appendText(appendText(b, string(it.attrSum[:])), it.leads)
}

func appendSum(b []byte, it *item, segment int64) []byte {
	sum := it.sums.Of(segment)
	return appendNumbers(b, entrySum, it.number, uint64(segment), sum[0], sum[1])
}

// Changes encodes what has changed since the last call of Changes or Encode. The result can be appended to the results
// of the earlier calls.
func (v *Inventory) Changes() []byte {
	b := v.journal
	for it := range v.touched {
		b = appendItem(b, it)
	}
	for p := range v.resummed {
		if it := v.items[p.item]; it != nil {
			b = appendSum(b, it, p.segment)
		}
	}
	v.forgetChanges()
	return b
}

func (v *Inventory) forgetChanges() { // new maps, not clear: a map that was once large stays slow to iterate
	v.journal, v.touched, v.resummed = nil, map[*item]struct{}{}, map[Piece]struct{}{}
}

// Encode encodes all of the inventory.
func (v *Inventory) Encode() []byte {
	v.forgetChanges()
	b := appendNumbers(nil, entryLast, v.last)
	for _, number := range slices.Sorted(maps.Keys(v.items)) { // a directory has a lower number than its subdirectories
		if it := v.items[number]; it.kind == unix.S_IFDIR {
			for base, below := range it.in {
				b = appendName(b, name{it, base}, below)
			}
		}
	}
	for _, it := range v.items {
		b = appendItem(b, it)
		for _, s := range it.sums {
			b = appendSum(b, it, s.Number)
		}
	}
	return b
}

var errInventory = errors.New("an inventory does not parse")

// DecodeInventory reads the result of Encode, followed by those of Changes.
func DecodeInventory(b []byte) (*Inventory, error) {
	v, in := NewInventory(), decoder{rest: b}
	for len(in.rest) > 0 {
		if !v.decode(&in) || in.torn {
			return nil, errInventory
		}
	}
	return v, nil
}

// decode applies the next entry, and reports whether it is valid.
func (v *Inventory) decode(in *decoder) bool {
	what, number := in.number(), in.number()
	it := v.items[number]
	switch {
	case what == entryLast:
		v.last = max(v.last, number)
	case it == nil:
		return false
	case what == entryName && it.kind == unix.S_IFDIR:
		number, kind, base := in.number(), uint32(in.number()), in.text()
		below := v.items[number]
		if below != nil && below.kind == unix.S_IFDIR {
			return false
		}
		if below == nil && number != 0 {
			below = v.add(number, kind)
		}
		v.rename(name{it, base}, below)
	case what == entryItem:
		it.dated, it.mtime, it.size = in.number() != 0, int64(in.number()), int64(in.number())
		copy(it.attrSum[:], in.text())
		it.leads = in.text()
	case what == entrySum:
		it.sums.Set(int64(in.number()), atrest.Sum{in.number(), in.number()})
	default:
		return false
	}
	return true
}

type decoder struct {
	rest []byte
	torn bool
}

func (d *decoder) number() uint64 {
	n, size := binary.Uvarint(d.rest)
	d.rest, d.torn = d.rest[max(0, size):], d.torn || size <= 0
	return n
}

func (d *decoder) text() string {
	n := d.number()
	if n > uint64(len(d.rest)) {
		n, d.torn = 0, true
	}
	text := string(d.rest[:n])
	d.rest = d.rest[n:]
	return text
}
