package filler

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"slices"

	"drover/engine/image"
	"drover/engine/tasks"
	"drover/internal/parallel"
)

// maxShared limits the bytes that parents get ahead of the release, for their forks to share. An eager Filler has no limit,
// because it fills everything before the release.
const maxShared = 32 << 20

// acceptCloner starts to serve the injector that clones plain forks. It refuses a second one.
func (f *Filler) acceptCloner(socket *os.File) bool {
	link, err := tasks.OpenForkLink(socket)
	if err != nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil || f.cloner != nil {
		link.Close()
		return false
	}
	f.cloner = link.UnixConn
	s := &sharing{f: f, link: link, spaces: map[int]*space{}}
	for _, one := range f.spaces {
		s.spaces[int(one.pid)] = one
	}
	f.serving.Go(func() {
		if err := s.serve(); !errors.Is(err, io.EOF) {
			f.fail(fmt.Errorf("give the forks their memory: %w", err))
		}
	})
	return true
}

// sharing is the Filler's end of a tasks.ForkLink.
type sharing struct {
	f      *Filler
	link   tasks.ForkLink
	spaces map[int]*space
	pages  tasks.ForkPages // what the forks are to share
}

func (s *sharing) serve() error {
	for {
		p, err := s.link.Receive()
		switch {
		case err != nil:
		case p.LinkKind == tasks.LinkUserfaultfd:
			err = s.f.take(p.Pid, p.FD, nil)
		case p.LinkKind == tasks.LinkOffer:
			err = s.choose(p.Pages)
		default:
			err = s.fill()
		}
		if err != nil {
			return err
		}
	}
}

// choose finds the offered pages that a fork and its parent get from the same place in the Memory.
func (s *sharing) choose(offer tasks.ForkPages) error {
	room := uint64(maxShared)
	if s.f.config.Eager {
		room = math.MaxUint64
	}
	for parent, forks := range offer {
		var chosen []image.Range
		for _, fork := range slices.Sorted(maps.Keys(forks)) {
			if s.spaces[parent] == nil || s.spaces[fork] == nil {
				return fmt.Errorf("the images have no memory of process %d or of its parent", fork)
			}
			pages, _ := image.Parted(forks[fork], s.spaces[fork].unfilled())
			if room == 0 {
				pages, _ = image.Parted(pages, chosen)
			}
			pages = storedOnce(s.f.memory, uint64(parent), uint64(fork), pages)
			_, more := image.Parted(pages, chosen)
			for _, r := range more {
				if n := min(room, r.End-r.Start); n > 0 {
					chosen, room = append(chosen, image.Range{Start: r.Start, End: r.Start + n}), room-n
				}
			}
			chosen = image.Joined(chosen)
			forks[fork], _ = image.Parted(pages, chosen)
		}
	}
	s.pages = offer
	return nil
}

// storedOnce returns the pages in some ranges for which two processes have the same stored page.
func storedOnce(m Memory, a, b uint64, in []image.Range) (same []image.Range) {
	for _, r := range in {
		for one := range m.Runs(b, r.Start, r.End) {
			if one = one.clip(r.Start, r.End); one.pages() == one.Zero {
				continue
			}
			for other := range m.Runs(a, one.Addr, one.end()) {
				other = other.clip(one.Addr, one.end())
				part := one.clip(other.Addr, other.end())
				if len(part.Data) > 0 && len(other.Data) > 0 && &part.Data[0] == &other.Data[0] || part.Sealed.Pages > 0 && part.Sealed == other.Sealed {
					same = append(same, image.Range{Start: part.Addr, End: part.end()})
				}
			}
		}
	}
	return image.Joined(same)
}

// fill puts the shared pages into the parents, which CRIU holds. It leaves out those that a parent has already, because the
// restore may have written to them.
func (s *sharing) fill() error {
	lacks := func(pid int) bool { return s.spaces[pid].descriptor() == nil }
	if err := s.f.await(context.Background(), func() bool { return !slices.ContainsFunc(slices.Collect(maps.Keys(s.pages)), lacks) }); err != nil {
		return err
	}
	for parent, forks := range s.pages {
		unfilled := s.spaces[parent].unfilled()
		for fork, pages := range forks {
			forks[fork], _ = image.Parted(pages, unfilled)
		}
	}
	if err := s.link.Send(tasks.LinkShared, s.pages); err != nil {
		return err
	}
	if err := parallel.Each(slices.Collect(maps.Keys(s.pages)), s.fillParent); err != nil {
		return err
	}
	return s.link.Send(tasks.LinkFilled, nil)
}

func (s *sharing) fillParent(pid int) error {
	var all []image.Range
	for fork, pages := range s.pages[pid] {
		if _, more := image.Parted(pages, all); len(more) > 0 {
			all = image.Joined(append(all, more...))
		}
		s.spaces[fork].inherit(pages, s.f.memory)
	}
	p := &pass{f: s.f}
	for _, r := range all {
		if err := p.within(context.Background(), s.spaces[pid], r.Start, r.End); err != nil {
			return err
		}
	}
	return nil
}

// unfilled returns the pages that the process lacks.
func (s *space) unfilled() (all []image.Range) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.wants.all() {
		all = append(all, image.Range{Start: w.addr, End: w.end})
	}
	return all
}

// inherit notes that a fork gets some of its unfilled pages from its parent.
func (s *space) inherit(pages []image.Range, m Memory) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range pages {
		s.wants.cut(r.Start, r.End)
		if spares, ok := m.(Sparing); ok {
			spares.Done(s.pid, r.Start, r.End)
		}
	}
}

// isCloning reports whether only the injector can make a process fork. Such a fork sends a userfaultfd of its own.
func (f *Filler) isCloning() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.cloner != nil && !f.rebuilt
}
