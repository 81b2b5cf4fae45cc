package cachewatch

import (
	"cmp"
	"slices"
)

// Block is the unit of ranges, in bytes.
const Block = 4 << 10

// Range is a part of a file, in bytes. End is not in it.
type Range struct{ Start, End int64 }

// everything covers any file.
var everything = Range{0, 1 << 62}

// ranges is a set of bytes of a file. Its memory grows with the number of separate ranges, not with that of events.
type ranges struct {
	all    []Range
	merged int // length of all after the last merge
}

func (s *ranges) add(more ...Range) {
	if s.all = append(s.all, more...); len(s.all) > 2*s.merged+1024 {
		s.list()
	}
}

// list returns the ranges in rising order, none touching another. The result is valid until the next add.
func (s *ranges) list() []Range {
	if s.merged == len(s.all) {
		return s.all
	}
	slices.SortFunc(s.all, func(a, b Range) int { return cmp.Compare(a.Start, b.Start) })
	out := s.all[:0]
	for _, r := range s.all {
		if n := len(out); n > 0 && r.Start <= out[n-1].End {
			out[n-1].End = max(out[n-1].End, r.End)
		} else {
			out = append(out, r)
		}
	}
	s.all, s.merged = out, len(out)
	return out
}

// take returns the list and empties the set.
func (s *ranges) take() []Range {
	all := s.list()
	*s = ranges{}
	return all
}

// clip cuts a list at a file's end, in place.
func clip(all []Range, size int64) []Range {
	for len(all) > 0 && all[len(all)-1].Start >= size {
		all = all[:len(all)-1]
	}
	if n := len(all); n > 0 {
		all[n-1].End = min(all[n-1].End, size)
	}
	return all
}
