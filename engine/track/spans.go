package track

import (
	"cmp"
	"slices"

	"drover/engine/image"
)

// span is a page-aligned address range.
type span struct{ start, end uint64 }

// mergeSpans sorts ranges and merges those that touch or overlap. A scan can report a range twice, because PAGEMAP_SCAN
// leaves walk_end where its buffer once filled up, even if it scanned further.
func mergeSpans(ranges []span) []span {
	slices.SortFunc(ranges, func(a, b span) int { return cmp.Compare(a.start, b.start) })
	joined := make([]span, 0, len(ranges))
	for _, s := range ranges {
		switch n := len(joined); {
		case s.start == s.end:
		case n > 0 && s.start <= joined[n-1].end:
			joined[n-1].end = max(joined[n-1].end, s.end)
		default:
			joined = append(joined, s)
		}
	}
	return joined
}

// subtract returns ranges minus others. Both must be sorted.
func subtract(ranges, others []span) (rest []span) {
	for _, s := range ranges {
		for len(others) > 0 && others[0].end <= s.start {
			others = others[1:]
		}
		for _, o := range others {
			if o.start >= s.end {
				break
			}
			if s.start < o.start {
				rest = append(rest, span{s.start, o.start})
			}
			s.start = min(s.end, max(s.start, o.end))
		}
		if s.start < s.end {
			rest = append(rest, s)
		}
	}
	return rest
}

// count returns the number of pages in ranges.
func count(ranges []span) (n uint64) {
	for _, s := range ranges {
		n += (s.end - s.start) / image.PageSize
	}
	return n
}

// addPage appends a page that lies above all of the sorted ranges.
func addPage(ranges []span, addr uint64) []span {
	if n := len(ranges); n > 0 && ranges[n-1].end == addr {
		ranges[n-1].end += image.PageSize
		return ranges
	}
	return append(ranges, span{addr, addr + image.PageSize})
}
