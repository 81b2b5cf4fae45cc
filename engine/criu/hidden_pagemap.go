package criu

import (
	"fmt"
	"os"
	"slices"
	"sort"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// Before Linux 6.7 there is no PAGEMAP_SCAN, and CRIU reads the entries of each mapping with pread (pmc_fill in
// criu/pagemap-cache.c). This file hides memory from those reads.

// A pread is intercepted from this offset and size on. CRIU is shown the pages of other reads, and dumps them.
const (
	leastOffset = 4 << 20 / image.PageSize * proc.PagemapEntrySize // spares the dynamic loader's reads
	leastSize   = 32 * proc.PagemapEntrySize                       // an answer costs as much as dumping that many pages
)

// readFilter returns the part of a seccomp filter that intercepts pread. It goes on with the next part for other calls.
func readFilter() []unix.SockFilter {
	const load, equal, end = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	const atLeast = unix.BPF_JMP | unix.BPF_JGE | unix.BPF_K
	return []unix.SockFilter{
		{Code: load, K: 4}, // arch
		{Code: equal, K: auditArch, Jf: 9},
		{Code: load, K: 0}, // nr
		{Code: equal, K: unix.SYS_PREAD64, Jf: 7},
		{Code: load, K: 16 + 2*8}, // the size, which the kernel limits to 31 bits
		{Code: atLeast, K: leastSize, Jf: 5},
		{Code: load, K: 16 + 3*8 + 4}, // the upper half of the offset
		{Code: equal, K: 0, Jf: 2},
		{Code: load, K: 16 + 3*8},
		{Code: atLeast, K: leastOffset, Jf: 1},
		{Code: end, K: unix.SECCOMP_RET_USER_NOTIF},
	}
}

// perWrite is how many entries are written to CRIU at a time.
const perWrite = 1 << 13

// readCall is a pread that waits for its answer.
type readCall struct {
	pid          int      // CRIU's
	memory       *os.File // CRIU's
	buffer       int64    // an address in it
	file         *os.File // a copy of CRIU's descriptor
	size, offset uint64
}

// concernsHidden reports whether a process's read of a descriptor covers hidden memory. It is faster than entriesRead.
func (u *hiddenMemory) concernsHidden(pid int, fd, size, offset uint64) bool {
	s, err := u.space(proc.Path(pid, "fd/"+strconv.FormatUint(fd, 10)))
	return err == nil && len(overlapping(s.may, offset/proc.PagemapEntrySize*image.PageSize, (offset+size)/proc.PagemapEntrySize*image.PageSize)) > 0
}

// entriesRead answers a read of a pagemap as the kernel would, but as if the hidden mappings had no pages. It returns
// false if the kernel is to answer.
func (u *hiddenMemory) entriesRead(c readCall) bool {
	if c.size%proc.PagemapEntrySize != 0 || c.offset%proc.PagemapEntrySize != 0 || c.buffer%proc.PagemapEntrySize != 0 {
		return false
	}
	s, err := u.space(osfile.Path(c.file))
	if err != nil || len(s.may) == 0 {
		return false
	}
	var own *os.File // CRIU's pagemap, if the read is worth it
	if c.size > 4*perWrite*proc.PagemapEntrySize {
		if own, err = os.Open(proc.Path(c.pid, "pagemap")); err != nil {
			return false
		}
		defer own.Close()
	}
	left := c.size / proc.PagemapEntrySize
	buf := make([]proc.PagemapEntry, min(left, perWrite))
	for addr := c.offset / proc.PagemapEntrySize * image.PageSize; left > 0; {
		entries := buf[:min(left, perWrite-uint64(c.buffer)/proc.PagemapEntrySize%perWrite)] // aligned, so that it touches no page of the next
		n := uint64(len(entries))
		if shown := overlapping(s.shown, addr, addr+n*image.PageSize); len(shown) > 0 || own == nil || !isUntouched(own, uint64(c.buffer), n*proc.PagemapEntrySize) {
			if readShown(c.file, shown, addr, entries) != nil {
				return false
			}
			if _, err := c.memory.WriteAt(proc.PagemapBytes(entries), c.buffer); err != nil {
				return false
			}
		}
		c.buffer, addr, left = c.buffer+int64(n*proc.PagemapEntrySize), addr+n*image.PageSize, left-n
	}
	return true
}

// isUntouched reports whether a part of CRIU's buffer has no page, and so reads as zeros. Writing those would make CRIU
// take 2 MiB for each GiB of the largest mapping.
func isUntouched(own *os.File, addr, size uint64) bool {
	var pages [perWrite * proc.PagemapEntrySize / image.PageSize]proc.PagemapEntry
	all := pages[:(addr%image.PageSize+size+image.PageSize-1)/image.PageSize]
	zero := proc.ZeroPageEntry()
	return proc.ReadPagemap(own, addr, all) == nil && !slices.ContainsFunc(all, func(e proc.PagemapEntry) bool { return e.Private(zero) })
}

// overlapping returns those of the sorted ranges that overlap [start, end).
func overlapping(all []image.Range, start, end uint64) []image.Range {
	all = all[sort.Search(len(all), func(i int) bool { return all[i].End > start }):]
	return all[:sort.Search(len(all), func(i int) bool { return all[i].Start >= end })]
}

// readShown fills entries from addr on. All but the shown pages are missing.
func readShown(file *os.File, shown []image.Range, addr uint64, entries []proc.PagemapEntry) error {
	clear(entries)
	for _, m := range shown {
		from, to := max(m.Start, addr), min(m.End, addr+uint64(len(entries))*image.PageSize)
		if err := proc.ReadPagemap(file, from, entries[(from-addr)/image.PageSize:(to-addr)/image.PageSize]); err != nil {
			return err
		}
	}
	return nil
}

// unused returns the sorted mappings that only reserve address space, if finding them is faster than reading their
// entries.
func (s *hiddenSpace) unused(pid int) []image.Range {
	if s.reserved < 4<<30+4*uint64(proc.Status(pid).Bytes("VmRSS")) {
		return nil
	}
	var all []image.Range
	for _, m := range proc.Reservations(pid) {
		all = append(all, image.Range{Start: m.Start, End: m.End})
	}
	return all
}

// walk is inspect for a kernel without PAGEMAP_SCAN. It skips the sorted ranges in unused.
func (s *hiddenSpace) walk(file *os.File, unused []image.Range) error {
	for _, m := range s.may {
		for ; len(unused) > 0 && unused[0].Start < m.End; unused = unused[1:] {
			if unused[0].Start < m.Start {
				continue
			}
			if err := s.walkRange(file, m.Start, unused[0].Start); err != nil {
				return err
			}
			m.Start = unused[0].End
		}
		if err := s.walkRange(file, m.Start, m.End); err != nil {
			return err
		}
	}
	return nil
}

func (s *hiddenSpace) walkRange(file *os.File, start, end uint64) error {
	zero := proc.ZeroPageEntry()
	err := proc.EachPage(file, start, end, func(addr uint64, entries []proc.PagemapEntry) error {
		for _, e := range entries {
			switch last := len(s.pages) - 1; {
			case !e.Private(zero):
			case last >= 0 && s.pages[last].End == addr:
				s.pages[last].End += image.PageSize
			default:
				s.pages = append(s.pages, image.Range{Start: addr, End: addr + image.PageSize})
			}
			addr += image.PageSize
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read the pagemap of %#x-%#x: %w", start, end, err)
	}
	return nil
}
