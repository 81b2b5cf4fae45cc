package track

import (
	"slices"

	"drover/engine/image"
)

// Changes records which pages of a frozen tree are unchanged since a tracker last emitted them. A nil *Changes treats
// every page as changed.
type Changes struct {
	same    map[image.Space][]span // sorted by address
	watched []*watchState          // the processes that same covers
	pieces  Shared
	hasher  *hasher // has the hashes of shared memory as last emitted
	buf     []byte  // the tracker's buffer; zeroing a new one would lengthen the blackout
	stats   RoundStats
	shared  RoundStats // for shared memory
	most    Mapping
}

// Mapping names a memory mapping and counts its changed pages.
type Mapping struct {
	Pid   int    // on this host
	Name  string // as in /proc/PID/maps: "[heap]", a file, or "" if unnamed
	Pages uint64
}

// Most returns the mapping in which HandOver found the most changed pages.
func (c *Changes) Most() Mapping {
	if c == nil {
		return Mapping{}
	}
	return c.most
}

// Stats returns the result of the scan. Scanned counts the private pages of the watched processes, and Emitted those
// that changed.
func (c *Changes) Stats() RoundStats {
	if c == nil {
		return RoundStats{}
	}
	return c.stats
}

// Shared returns HandOver's result for shared memory. Scanned counts its pages, and Emitted those that changed.
func (c *Changes) Shared() RoundStats {
	if c == nil {
		return RoundStats{}
	}
	return c.shared
}

// Split divides the page-aligned range [start, end) of a space into pieces and calls f for each, in address order. It
// stops at f's first error.
//
// If same is true, the pages hold what was last emitted for them, as long as the tree stays frozen. Otherwise they
// changed, were never emitted, or cannot be tracked.
func (c *Changes) Split(s image.Space, start, end uint64, f func(start, end uint64, same bool) error) error {
	if c == nil {
		return f(start, end, false)
	}
	all := c.same[s]
	i, _ := slices.BinarySearchFunc(all, start, func(s span, at uint64) int {
		if s.end <= at {
			return -1
		}
		return 1
	})
	for ; start < end && i < len(all) && all[i].start < end; i++ {
		if start < all[i].start {
			if err := f(start, all[i].start, false); err != nil {
				return err
			}
			start = all[i].start
		}
		to := min(end, all[i].end)
		if err := f(start, to, true); err != nil {
			return err
		}
		start = to
	}
	if start < end {
		return f(start, end, false)
	}
	return nil
}

// add records a process's unchanged ranges, which must be sorted. pages is its total of private pages.
func (c *Changes) add(s image.Space, same []span, pages uint64) {
	c.same[s] = same
	n := count(same)
	c.stats.Scanned += max(pages, n)
	c.stats.Emitted += max(pages, n) - n
}
