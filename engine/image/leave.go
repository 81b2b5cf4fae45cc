package image

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
)

// AddLazy marks the ranges in left as lazy in a process's pagemap, as CRIU would have. It marks only pages in mappings
// that a lazy dump omits, and keeps existing entries, including the pages that CRIU wrote. A page that a lazy dump must
// not omit is an error, because it would be lost.
//
// left may be unsorted and may overlap. pid is in the tree's pid namespace.
func AddLazy(dir string, pid uint64, left []Range) error {
	space := Space{Process, pid}
	mappings, err := readMappings(dir, pid)
	if err != nil {
		return err
	}
	id, entries, err := ReadPagemap(dir, space)
	if err != nil {
		return err
	}
	left = Joined(left)
	var lazy, dumped, known, written []Range
	for _, m := range mappings {
		switch {
		case m.lazy():
			lazy = append(lazy, m.Range)
		case m.dumped():
			dumped = append(dumped, m.Range)
		}
	}
	for i, e := range entries {
		known = append(known, Range{e.Addr, e.End()})
		if e.Flags&PEPresent != 0 { // otherwise a lazy restore would treat it as omitted
			entries[i].Flags &^= PELazy
			written = append(written, Range{e.Addr, e.End()})
		}
	}
	// A process that came from another kernel keeps that kernel's vdso, which looks like anonymous memory. CRIU knows it,
	// and writes it whatever a scan says (should_dump_entire_vma in criu/mem.c).
	needed, _ := Parted(left, Joined(dumped))
	if _, lost := Parted(needed, written); len(lost) > 0 {
		return bad(PagemapName(space), "page %#x was left out, but a lazy dump must include its mapping", lost[0].Start)
	}
	ours, _ := Parted(left, Joined(lazy))
	_, ours = Parted(ours, known)
	for _, r := range ours {
		entries = append(entries, Entry{r.Start, (r.End - r.Start) / PageSize, PELazy})
	}
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Addr, b.Addr) })
	return replacePagemap(dir, space, id, entries)
}

// Joined sorts ranges and merges those that touch or overlap.
func Joined(all []Range) (rising []Range) {
	if byStart := func(a, b Range) int { return cmp.Compare(a.Start, b.Start) }; !slices.IsSortedFunc(all, byStart) {
		all = slices.Clone(all)
		slices.SortFunc(all, byStart)
	}
	for _, r := range all {
		if n := len(rising); n > 0 && r.Start <= rising[n-1].End {
			rising[n-1].End = max(rising[n-1].End, r.End)
			continue
		}
		rising = append(rising, r)
	}
	return rising
}

// Parted splits all into the parts inside and outside others. Both lists must be sorted and free of overlaps.
func Parted(all, others []Range) (within, without []Range) {
	i := 0
	for _, r := range all {
		for i < len(others) && others[i].End <= r.Start {
			i++
		}
		for j := i; r.Start < r.End; j++ {
			if j == len(others) || others[j].Start >= r.End {
				without = append(without, r)
				break
			}
			if o := others[j]; r.Start < o.Start {
				without = append(without, Range{r.Start, o.Start})
				r.Start = o.Start
			}
			end := min(r.End, others[j].End)
			within = append(within, Range{r.Start, end})
			r.Start = end
		}
	}
	return within, without
}

// replacePagemap atomically replaces the pagemap of a space. It does not change the page file.
func replacePagemap(dir string, s Space, pagesID uint32, entries []Entry) error {
	path := filepath.Join(dir, PagemapName(s))
	f, err := create(path + ".new")
	if err != nil {
		return err
	}
	w := newEntryWriter(f, pagesID)
	for _, e := range entries {
		err = errors.Join(err, w.add(e.Addr, e.Flags, e.Pages))
	}
	if err = errors.Join(err, w.close()); err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		_ = os.Remove(path + ".new")
	}
	return err
}

// LeaveShared marks pages as lazy in the pagemap of a piece of shared memory. CRIU must not have written any of its
// pages, and pages must be sorted.
func LeaveShared(dir string, id uint64, pages []Range) error {
	space := Space{Shmem, id}
	pagesID, entries, err := ReadPagemap(dir, space)
	if err != nil {
		return err
	}
	if len(entries) > 0 {
		return bad(PagemapName(space), "it has pages that were to be left out")
	}
	for _, r := range pages {
		entries = append(entries, Entry{r.Start, (r.End - r.Start) / PageSize, PELazy})
	}
	return replacePagemap(dir, space, pagesID, entries)
}
