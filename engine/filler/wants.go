package filler

import (
	"slices"
	"sort"
)

// want is an unfilled range [addr, end) of a process. from is the address that it had at the dump.
type want struct{ addr, end, from uint64 }

// part returns the part of w in [addr, end). The two must overlap.
func (w want) part(addr, end uint64) want {
	addr = max(addr, w.addr)
	return want{addr, min(end, w.end), w.from + addr - w.addr}
}

// wants holds a process's unfilled ranges, sorted and without overlaps. Every fault splits a range, so they are stored
// in short, non-empty lists to keep insertion cheap.
type wants [][]want

// maxListed is the length at which a list is split.
const maxListed = 128

// first finds the first want that ends beyond addr. list is len(w) if there is none.
func (w wants) first(addr uint64) (list, i int) {
	list = sort.Search(len(w), func(n int) bool { return w[n][len(w[n])-1].end > addr })
	if list == len(w) {
		return list, 0
	}
	return list, sort.Search(len(w[list]), func(i int) bool { return w[list][i].end > addr })
}

// page returns the want of the page at addr.
func (w wants) page(addr uint64) (one want, ok bool) {
	if list, i := w.first(addr); list < len(w) && w[list][i].addr <= addr {
		return w[list][i].part(addr, addr+pageSize), true
	}
	return want{}, false
}

// take removes and returns the first unfilled range in [addr, end), limited to most bytes.
func (w *wants) take(addr, end, most uint64) (one want, ok bool) {
	list, i := w.first(addr)
	if addr >= end || list == len(*w) || (*w)[list][i].addr >= end {
		return want{}, false
	}
	whole := (*w)[list][i]
	one = whole.part(addr, end)
	one.end = one.addr + min(one.end-one.addr, most)
	left := make([]want, 0, 2)
	if whole.addr < one.addr {
		left = append(left, whole.part(whole.addr, one.addr))
	}
	if one.end < whole.end {
		left = append(left, whole.part(one.end, whole.end))
	}
	w.set(list, slices.Replace((*w)[list], i, i+1, left...))
	return one, true
}

// put inserts a range, which must not overlap another.
func (w *wants) put(one want) {
	switch list, i := w.first(one.addr); {
	case one.addr >= one.end:
	case len(*w) == 0:
		*w = wants{{one}}
	case list == len(*w):
		w.set(list-1, append((*w)[list-1], one))
	default:
		w.set(list, slices.Insert((*w)[list], i, one))
	}
}

// set replaces a list.
func (w *wants) set(list int, to []want) {
	switch n := len(to); {
	case n == 0:
		*w = slices.Delete(*w, list, list+1)
	case n >= maxListed:
		*w = slices.Replace(*w, list, list+1, to[:n/2], slices.Clone(to[n/2:]))
	default:
		(*w)[list] = to
	}
}

// cut removes and returns the unfilled ranges in [addr, end).
func (w *wants) cut(addr, end uint64) (out []want) {
	for {
		one, ok := w.take(addr, end, end-addr)
		if !ok {
			return out
		}
		out = append(out, one)
	}
}

// all returns a copy in one list.
func (w wants) all() []want { return slices.Concat(w...) }

func (w wants) clone() wants { return slices.Collect(slices.Chunk(w.all(), maxListed/2)) }

// move applies an mremap of [addr, addr+n) to the address to. It drops the ranges that were at the destination.
func (w *wants) move(addr, to, n uint64) {
	moved := w.cut(addr, addr+n)
	w.cut(to, to+n)
	for _, one := range moved {
		w.put(want{one.addr - addr + to, one.end - addr + to, one.from})
	}
}

// bytes returns the total size of the ranges.
func (w wants) bytes() (n uint64) {
	for _, one := range w.all() {
		n += one.end - one.addr
	}
	return n
}
