package track

import (
	"errors"
	"iter"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// stretch is a group of neighbouring private mappings plus the gaps around them, up to the next mapping that must not
// be registered. The kernel splits a mapping if a registered range ends inside it, which makes the program's mremap
// fail. So a range must not end where the program may be changing its mappings.
type stretch struct {
	span
	maps []mapping
}

// userSpace is above all mappings but vsyscall, which no range may reach.
const userSpace = 1 << 63

func eachStretch(maps []mapping) iter.Seq[stretch] {
	return func(yield func(stretch) bool) {
		for i := 0; i < len(maps); i++ {
			first := i
			for i < len(maps) && maps[i].private() && !maps[i].kernelOwned() {
				i++
			}
			if i == first {
				continue
			}
			s := stretch{span{maps[first].start, maps[i-1].end}, maps[first:i]}
			if first > 0 {
				s.start = maps[first-1].end
			}
			if i < len(maps) && maps[i].start < userSpace {
				s.end = maps[i].start
			}
			if !yield(s) {
				return
			}
		}
	}
}

// register registers a stretch and returns the query for each mapping. A known mapping is scanned for written pages. A
// new one is scanned for all pages, because its page table bits are unreliable. One that cannot be registered, or
// belongs to another userfaultfd, is scanned without protection.
func (w *watch) register(group stretch) []query {
	asked := make([]query, len(group.maps))
	for i, m := range group.maps {
		asked[i] = written.of(m)
		if w.unregistered(m.start) {
			asked[i] = every.of(m)
		}
	}
	// The neighbours change less often than private memory, so the range ends at them, unless one is seen to grow.
	all := group.span
	if m, ok := w.layout.Across(all.start); ok && m.Shared && m.End < group.maps[0].start {
		all.start = (m.End/2 + group.maps[0].start/2) &^ (image.PageSize - 1)
	}
	if w.registerWhole(all) == nil {
		return asked
	}
	for i, m := range group.maps {
		if w.registerWhole(span{m.start, m.end}) != nil {
			asked[i] = own.of(m)
		}
	}
	return asked
}

// registerWhole registers a range from an earlier list of mappings, without splitting one that lies across its ends by
// now: a private one is included, and a shared one is left out.
func (w *watch) registerWhole(s span) error {
	if m, ok := w.layout.Across(s.end); ok && m.Shared {
		s.end = m.Start
	} else if ok {
		s.end = m.End
	}
	if m, ok := w.layout.Across(s.start); ok && m.Shared {
		s.start = m.End
	} else if ok {
		s.start = m.Start
	}
	if s.start >= s.end {
		return unix.EINVAL
	}
	return register(w.uffd.FD, s.start, s.end)
}

// unregistered reports whether a page is in a mapping that no userfaultfd watches.
func (w *watch) unregistered(page uint64) bool {
	_, _, err := w.process.next(page, page+image.PageSize, whether)
	return errors.Is(err, unix.EPERM)
}
