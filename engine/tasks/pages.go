package tasks

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"drover/engine/image"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// Scan returns the pages that a lazy dump omits of a process's private anonymous mappings. file is its pagemap. It fails if a
// mapping has guard pages.
type Scan func(file *os.File, anonymous []image.Range) ([]image.Range, error)

// firstPagesID is above the ids that CRIU gives to its files of pages.
const firstPagesID = 1 << 24

// WritePages writes the pagemap and the pages of each plain fork into the images. Pages that a fork shares with its parent are
// only noted.
func (c *Choice) WritePages(dir string, scan Scan) error {
	for _, f := range c.Families {
		if len(f.forks) == 0 {
			continue
		}
		// A page is shared if the fork has it in the frame that the parent has before and afterwards. The kernel may move pages.
		before, err := readFrames(f.OnHost, f.mappings)
		if err != nil {
			return err
		}
		frames, err := parallel.Map(f.forks, func(child *fork) ([]page, error) { return readFrames(child.pid, child.mappings) })
		after, unread := readFrames(f.OnHost, f.mappings)
		if err := cmp.Or(err, unread); err != nil {
			return err
		}
		steady, own := framesInBoth(before, after), map[*fork][]page{}
		for i, child := range f.forks {
			own[child] = frames[i]
		}
		if err := parallel.Each(f.forks, func(child *fork) error { return child.writePages(dir, child.divide(own[child], steady), scan) }); err != nil {
			return err
		}
	}
	return nil
}

// page is a page of a private file mapping that is not the file's.
type page struct {
	address uint64
	frame   uint64 // 0 if it is swapped out, or if the kernel does not tell
}

func framesInBoth(before, after []page) map[page]bool {
	was, both := map[page]bool{}, map[page]bool{}
	for _, p := range before {
		was[p] = p.frame != 0
	}
	for _, p := range after {
		both[p] = was[p]
	}
	return both
}

var errGuard = errors.New("it has guard pages")

func readFrames(pid int, mappings []mapping) (all []page, err error) {
	file, err := osfile.OpenPlain(proc.Path(pid, "pagemap"), os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var written []image.Range
	for _, m := range mappings {
		if m.hasPages && m.file != (path{}) && m.flags&vmMayShare == 0 {
			written = append(written, m.Range)
		}
	}
	zero := proc.ZeroPageEntry()
	for _, r := range image.Joined(written) {
		err := proc.EachPage(file, r.Start, r.End, func(address uint64, entries []proc.PagemapEntry) error {
			for i, e := range entries {
				if e.Guard() {
					return errGuard
				}
				if e.Private(zero) {
					all = append(all, page{address + uint64(i)*image.PageSize, e.Frame()})
				}
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("read the pagemap of pid %d: %w", pid, err)
		}
	}
	return all, nil
}

// divide notes the pages that the fork shares with its parent, and returns the others.
func (f *fork) divide(pages []page, parents map[page]bool) (own []image.Range) {
	mappings := f.Mappings
	for _, p := range pages {
		for mappings[0].End <= p.address {
			mappings = mappings[1:]
		}
		into := &own
		if mappings[0].Inherited && parents[p] {
			into = &f.Inherited
		}
		if last := len(*into) - 1; last >= 0 && (*into)[last].End == p.address {
			(*into)[last].End += image.PageSize
		} else {
			*into = append(*into, image.Range{Start: p.address, End: p.address + image.PageSize})
		}
	}
	return own
}

const pagesAtOnce = 32 * image.PageSize // bytes

var pageBuffers = sync.Pool{New: func() any { return new([pagesAtOnce]byte) }}

func (f *fork) writePages(dir string, own []image.Range, scan Scan) error {
	entries, err := f.lazyEntries(scan)
	if err != nil {
		return fmt.Errorf("list the pages of pid %d: %w", f.pid, err)
	}
	for _, r := range own {
		entries = append(entries, image.Entry{Addr: r.Start, Pages: (r.End - r.Start) / image.PageSize, Flags: image.PEPresent})
	}
	slices.SortFunc(entries, func(a, b image.Entry) int { return cmp.Compare(a.Addr, b.Addr) })
	memory, err := osfile.OpenPlain(proc.Path(f.pid, "mem"), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer memory.Close()
	inner := f.threads[0].Tid
	w, err := image.ReplacePagemap(dir, image.Space{Kind: image.Process, ID: uint64(inner)}, uint32(firstPagesID+inner))
	if err != nil {
		return err
	}
	room, _ := pageBuffers.Get().(*[pagesAtOnce]byte)
	defer pageBuffers.Put(room)
	for _, e := range entries {
		if e.Flags == image.PELazy {
			err = cmp.Or(err, w.Hole(e.Addr, e.Flags, e.Pages))
			continue
		}
		for at := e.Addr; at < e.End() && err == nil; at += pagesAtOnce {
			buffer := room[:min(e.End()-at, pagesAtOnce)]
			if _, err = memory.ReadAt(buffer, int64(at)); err == nil {
				err = w.Run(at, e.Flags, buffer)
			}
		}
	}
	if err = errors.Join(err, w.Close()); err != nil {
		return fmt.Errorf("save the pages of pid %d: %w", f.pid, err)
	}
	return nil
}

func (f *fork) lazyEntries(scan Scan) (entries []image.Entry, err error) {
	file, err := osfile.OpenPlain(proc.Path(f.pid, "pagemap"), os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var anonymous []image.Range
	for _, m := range f.mappings {
		if m.isAnonymous() && m.hasPages && m.flags&vmDroppable == 0 {
			anonymous = append(anonymous, m.Range)
		}
	}
	pages, err := scan(file, image.Joined(anonymous))
	for _, r := range pages {
		entries = append(entries, image.Entry{Addr: r.Start, Pages: (r.End - r.Start) / image.PageSize, Flags: image.PELazy})
	}
	return entries, err
}
