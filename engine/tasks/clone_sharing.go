package tasks

import (
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// A fork shares anonymous pages with its parent by keeping the parent's mapping. The filler puts those pages into the parent
// first, and the fork discards all others. See forklink.go.

// Sharable returns the parts of a fork's anonymous mappings that it can keep of its parent's.
func Sharable(parent *image.Origin, f *image.Fork) (all []image.Range) {
	for _, m := range f.Mappings {
		if r, can := sharablePart(parent, m); can {
			all = append(all, r)
		}
	}
	return all
}

// sharablePart returns the beginning of a mapping, as far as the parent has one like it. A mapping can be extended only upwards.
func sharablePart(parent *image.Origin, m image.ForkMapping) (_ image.Range, can bool) {
	const notInherited = 1<<unix.MADV_DONTFORK | 1<<unix.MADV_WIPEONFORK
	if m.Inherited || m.File != nil || m.Flags&(unix.MAP_GROWSDOWN|unix.MAP_DROPPABLE) != 0 || m.Advice&notInherited != 0 {
		return image.Range{}, false
	}
	i, has := slices.BinarySearchFunc(parent.Anonymous, image.Range{Start: m.Start, End: m.Start + 1},
		func(p image.ForkMapping, r image.Range) int { return order(p.Range, r) })
	if !has {
		return image.Range{}, false
	}
	p := parent.Anonymous[i]
	return image.Range{Start: m.Start, End: min(m.End, p.End)}, p.Protection == m.Protection && p.Flags == m.Flags && p.Advice == m.Advice
}

// order compares two ranges. It returns 0 if they overlap.
func order(a, b image.Range) int {
	switch {
	case a.End <= b.Start:
		return -1
	case a.Start >= b.End:
		return 1
	}
	return 0
}

func overlaps(sorted []image.Range, r image.Range) bool {
	_, does := slices.BinarySearchFunc(sorted, r, order)
	return does
}

// keptAnonymous returns those Sharable parts in which a fork shares pages.
func (s *Script) keptAnonymous(parent *image.Origin, f *image.Fork) []image.Range {
	shared := s.place.Shared[f.Pid()]
	if len(shared) == 0 {
		return nil
	}
	return slices.DeleteFunc(Sharable(parent, f), func(r image.Range) bool { return !overlaps(shared, r) })
}

// withheld returns the anonymous mappings of a family's process that its forks would inherit, although none of them keeps any part.
func (s *Script) withheld(f *image.Family) (all []image.Range) {
	var kept []image.Range
	for i := range f.Forks {
		kept = append(kept, s.keptAnonymous(&f.Process, &f.Forks[i])...)
	}
	kept = image.Joined(kept)
	for _, m := range f.Process.Anonymous {
		if m.Advice&(1<<unix.MADV_DONTFORK) == 0 && !overlaps(kept, m.Range) {
			all = append(all, m.Range)
		}
	}
	return image.Joined(all)
}
