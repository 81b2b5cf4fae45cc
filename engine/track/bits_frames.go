package track

import (
	"context"
	"hash/maphash"
	"os"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/proc"
)

// tablePages is the number of pages in a page table, and in a huge page.
const tablePages = tableBytes / image.PageSize

// frames remembers where each page of a process was in the last round.
type frames struct {
	tables map[uint64]*table // by address / tableBytes
	seed   maphash.Seed
	round  int
}

// table has the pages of one page table.
type table struct {
	places [tablePages]proc.PagemapEntry // 0 for a page that was missing
	sums   [tablePages]uint32            // of what was emitted, only for statistics; 0 if nothing was
	round  int                           // the last one that found a page here
}

func newFrames() *frames { return &frames{tables: map[uint64]*table{}, seed: maphash.MakeSeed()} }

// survey is what a process's pagemap says. All lists are sorted.
type survey struct {
	present []span
	clean   []span   // the pages whose bit is clear, and which are where they were
	huge    []uint64 // huge pages that were written since the last round
}

// inspect surveys the anonymous mappings, and remembers nothing.
func (f *frames) inspect(file *os.File, maps []mapping) (s survey, err error) {
	var none table
	err = eachTable(file, maps, mapping.anonymous, func(addr uint64, entries []proc.PagemapEntry) error {
		t := f.tables[addr/tableBytes]
		if t == nil {
			t = &none
		}
		s.add(addr, entries, t.places[addr%tableBytes/image.PageSize:])
		return nil
	})
	return s, err
}

// advance surveys all private mappings, and remembers their frames for the next call.
func (f *frames) advance(ctx context.Context, file *os.File, maps []mapping) (s survey, err error) {
	f.round++
	zero := proc.ZeroPageEntry()
	var before [tablePages]proc.PagemapEntry // of the current table, which several mappings may share
	private := func(m mapping) bool { return m.private() && !m.kernelOwned() }
	err = eachTable(file, maps, private, func(addr uint64, entries []proc.PagemapEntry) error {
		t, first := f.tables[addr/tableBytes], addr%tableBytes/image.PageSize
		if t == nil {
			t = &table{}
			f.tables[addr/tableBytes] = t
		}
		known := t.round != 0
		if t.round != f.round {
			before, t.places, t.round = t.places, [tablePages]proc.PagemapEntry{}, f.round
		}
		s.add(addr, entries, before[first:])
		if known && mayBeHuge(entries) && !slices.ContainsFunc(entries, func(e proc.PagemapEntry) bool { return !e.SoftDirty() }) {
			s.huge = append(s.huge, addr)
		}
		for i, e := range entries {
			if e.Private(zero) {
				t.places[first+uint64(i)] = e.Place()
			}
		}
		return ctx.Err()
	})
	for at, t := range f.tables {
		if t.round != f.round {
			delete(f.tables, at)
		}
	}
	return s, err
}

// eachTable calls use with the entries of the chosen mappings, one page table at a time. It leaves out tables without a
// page, and mappings without any access: those mostly reserve address space, and may be huge.
func eachTable(file *os.File, maps []mapping, chosen func(mapping) bool, use func(addr uint64, entries []proc.PagemapEntry) error) error {
	end := uint64(0) // lines can overlap while the process changes its mappings
	for _, m := range maps {
		if m.start = max(m.start, end); !chosen(m) || strings.HasPrefix(m.perm, "---") || m.start >= m.end {
			continue
		}
		end = m.end
		err := proc.EachPage(file, m.start, m.end, func(addr uint64, entries []proc.PagemapEntry) error {
			for len(entries) > 0 {
				n := min(uint64(len(entries)), tablePages-addr/image.PageSize%tablePages)
				if slices.ContainsFunc(entries[:n], proc.PagemapEntry.Exists) {
					if err := use(addr, entries[:n]); err != nil {
						return err
					}
				}
				addr, entries = addr+n*image.PageSize, entries[n:]
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// add surveys entries of one page table, whose pages were in the places that before begins with.
func (s *survey) add(addr uint64, entries, before []proc.PagemapEntry) {
	zero := proc.ZeroPageEntry()
	// khugepaged makes a huge page without a fault, and may get back frames that the process has given up.
	remade := mayBeHuge(entries) && !slices.EqualFunc(entries, before, func(e, was proc.PagemapEntry) bool { return e.Place() == was })
	for i := 0; i < len(entries); {
		at := addr + uint64(i)*image.PageSize
		if n := leadingClean(entries[i:], before[i:]); n > 0 {
			if s.present = addPages(s.present, at, n); !remade {
				s.clean = addPages(s.clean, at, n)
			}
			i += n
			continue
		}
		if entries[i].Private(zero) {
			s.present = addPage(s.present, at)
		}
		i++
	}
}

// leadingClean counts the entries before the first that is not clean in its place. The freeze runs this for each page.
func leadingClean(entries, places []proc.PagemapEntry) int {
	places = places[:len(entries)]
	for i, e := range entries {
		if !e.CleanAt(places[i]) {
			return i
		}
	}
	return len(entries)
}

// addPages is addPage for n pages in a row.
func addPages(all []span, addr uint64, n int) []span {
	all = addPage(all, addr)
	all[len(all)-1].end = addr + uint64(n)*image.PageSize
	return all
}

// mayBeHuge reports whether entries are those of a huge page, or of one that was split.
func mayBeHuge(entries []proc.PagemapEntry) bool {
	if len(entries) != tablePages || entries[0].Frame() == 0 || entries[0].Frame()%tablePages != 0 || entries[0].File() {
		return false
	}
	for i, e := range entries {
		if e.Place() != entries[0].Place()+proc.PagemapEntry(i) {
			return false
		}
	}
	return true
}

// compare notes pages that are emitted, and counts those that seem to be as they were last emitted.
func (f *frames) compare(addr uint64, data []byte) (same uint64) {
	for page := range slices.Chunk(data, image.PageSize) {
		if t := f.tables[addr/tableBytes]; t != nil {
			sum, was := uint32(maphash.Bytes(f.seed, page))|1, &t.sums[addr%tableBytes/image.PageSize]
			if *was == sum {
				same++
			}
			*was = sum
		}
		addr += image.PageSize
	}
	return same
}

// splitHuge has the kernel split a huge page, because it has only one soft-dirty bit. The kernel does so for MADV_COLD
// on a part of the page, unless it is shared, pinned or locked. Threads that touch the page wait meanwhile.
func splitHuge(pidfd int, addr uint64) {
	part := unix.RemoteIovec{Base: uintptr(addr), Len: image.PageSize}
	_, _, _ = unix.Syscall6(unix.SYS_PROCESS_MADVISE, uintptr(pidfd), uintptr(unsafe.Pointer(&part)), 1, unix.MADV_COLD, 0, 0)
}
