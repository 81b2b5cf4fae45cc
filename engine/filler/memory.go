package filler

import (
	"iter"
	"sync"
)

// Memory supplies a Filler with pages. Its methods are called concurrently, from Listen until Close.
type Memory interface {
	// Runs yields a process's pages in [from, to), in address order and without overlaps. pid is in the tree's pid
	// namespace; from and to are multiples of image.PageSize. Pages outside the range are ignored. A page missing from
	// the range makes Fill fail.
	//
	// Runs is called every few pages, so it should find from quickly. Longer runs fill faster.
	Runs(pid, from, to uint64) iter.Seq[Run]
}

// Known returns a Config.Memory function for memory that is already open.
func Known(m Memory) func() (Memory, error) { return func() (Memory, error) { return m, nil } }

// Run is a sequence of pages that are contiguous both in the process and in storage. One of Data, Sealed and Zero is
// set.
type Run struct {
	Addr uint64
	// Data holds whole pages. It must not change until the next run is requested.
	Data   []byte
	Sealed Sealed
	Zero   uint64 // number of zero pages
}

// Sealed refers to encrypted pages, which are read only when they are filled.
type Sealed struct {
	In    SealedPages
	First uint32
	Pages uint64
}

// SealedPages reads pages that are encrypted on disk. It is safe for concurrent use.
type SealedPages interface {
	// Read fills buf with pages, starting at page number first.
	Read(first uint32, buf []byte) error
}

func (r Run) pages() uint64 { return uint64(len(r.Data))/pageSize + r.Sealed.Pages + r.Zero }

func (r Run) end() uint64 { return r.Addr + r.pages()*pageSize }

// clip returns the part of r in [from, to), which may be empty.
func (r Run) clip(from, to uint64) Run {
	from, to = max(from, r.Addr), min(to, r.end())
	if from >= to {
		return Run{Addr: from}
	}
	switch skip, n := from-r.Addr, (to-from)/pageSize; {
	case r.Data != nil:
		return Run{Addr: from, Data: r.Data[skip : to-r.Addr]}
	case r.Sealed.Pages > 0:
		return Run{Addr: from, Sealed: Sealed{r.Sealed.In, r.Sealed.First + uint32(skip/pageSize), n}}
	default:
		return Run{Addr: from, Zero: n}
	}
}

// put copies r to addr through a userfaultfd, like putPages. A sealed run must not exceed chunkBytes.
func (r Run) put(fd int, addr uint64) (done uint64, err error) {
	switch {
	case r.Data != nil:
		return putPages(fd, addr, r.Data)
	case r.Sealed.Pages > 0:
		buf := opened.Get().(*[chunkBytes]byte)
		defer opened.Put(buf)
		b := buf[:r.Sealed.Pages*pageSize]
		if err := r.Sealed.In.Read(r.Sealed.First, b); err != nil {
			return 0, err
		}
		return putPages(fd, addr, b)
	default:
		return putZeros(fd, addr, r.Zero*pageSize)
	}
}

// opened pools the buffers for decrypted pages.
var opened = sync.Pool{New: func() any { return new([chunkBytes]byte) }}

// each calls f with runs that cover exactly [from, to) of a process. It returns errMissing if m lacks a page.
func each(m Memory, pid, from, to uint64, f func(Run) error) error {
	for r := range m.Runs(pid, from, to) {
		if r = r.clip(from, to); r.pages() == 0 {
			continue
		}
		if r.Addr != from {
			return errMissing(from)
		}
		if err := f(r); err != nil {
			return err
		}
		from = r.end()
	}
	if from < to {
		return errMissing(from)
	}
	return nil
}
