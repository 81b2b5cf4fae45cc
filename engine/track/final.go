package track

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"golang.org/x/sys/unix"
)

// unchanged implements watcher. One scan covers all mappings. It does not ask whether a page is file-backed: the kernel
// would have to read every page descriptor, which takes more than twice as long as the rest.
func (w *watch) unchanged() (known []span, err error) {
	w.present, w.frozen = nil, nil
	maps, err := w.process.maps()
	if err == nil {
		w.frozen = maps
	}
	end := uint64(0) // excludes vsyscall, which lies outside the user address space
	for _, m := range maps {
		if !m.kernelOwned() {
			end = m.end
		}
	}
	if err != nil || end == 0 {
		return nil, err
	}
	var still, present []span
	err = w.process.scan(maps[0].start, end, watched, func(at region) error {
		if present = append(present, span{at.start, at.end}); at.categories&pageIsWritten == 0 {
			still = append(still, span{at.start, at.end})
		}
		return nil
	})
	if errors.Is(err, unix.ESRCH) {
		return nil, errOtherMemory
	}
	if err != nil {
		return nil, fmt.Errorf("scan for what was not written: %w", err)
	}
	still, w.present = mergeSpans(still), mergeSpans(present)
	return subtract(still, mergeSpans(append(w.unsure(), w.untracked(maps, still)...))), nil
}

// untracked returns all addresses except the anonymous mappings registered with this userfaultfd.
//
// The only way to recognize a mapping of another userfaultfd is to register it: that fails, while registering our own
// again changes nothing. Only mappings known to be registered are tried, and neighbours are tried together.
func (w *watch) untracked(maps []mapping, still []span) (not []span) {
	at := uint64(0)
	for i := 0; i < len(maps); i++ {
		first := i
		for i < len(maps) && maps[i].anonymous() && touches(&still, maps[i]) {
			i++
		}
		if first == i {
			continue
		}
		group := maps[first:i]
		if register(w.uffd.FD, group[0].start, group[len(group)-1].end) == nil {
			not, at = append(not, span{at, group[0].start}), group[len(group)-1].end
			continue
		}
		for _, m := range group {
			if register(w.uffd.FD, m.start, m.end) == nil {
				not, at = append(not, span{at, m.start}), m.end
			}
		}
	}
	return append(not, span{at, math.MaxUint64})
}

// touches reports whether one of the sorted ranges overlaps m. It drops the ranges below m, so call it with mappings in
// address order.
func touches(ranges *[]span, m mapping) bool {
	i, _ := slices.BinarySearchFunc(*ranges, m.start, func(s span, start uint64) int { return cmp.Compare(s.end, start+1) })
	*ranges = (*ranges)[i:]
	return len(*ranges) > 0 && (*ranges)[0].start < m.end
}
