package criu

import (
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/image"
	"drover/internal/linux/pagemap"
)

// Before Linux 6.7 there is no PAGEMAP_SCAN, and CRIU reads the entries of each mapping with pread (pmc_fill in
// criu/pagemap-cache.c). This file hides memory from those reads.

// leastRead is the lowest offset at which a pread is intercepted: that of the address 4 MiB. It spares the dynamic
// loader's reads. Pages below are shown to CRIU, which then dumps them.
const leastRead = 4 << 20 / image.PageSize * pagemap.EntrySize

// readFilter returns the part of a seccomp filter that intercepts pread. It goes on with the next part for other calls.
func readFilter() []unix.SockFilter {
	const load, equal, end = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	return []unix.SockFilter{
		{Code: load, K: 4}, // arch
		{Code: equal, K: auditArch, Jf: 7},
		{Code: load, K: 0}, // nr
		{Code: equal, K: unix.SYS_PREAD64, Jf: 5},
		{Code: load, K: 16 + 3*8 + 4}, // the upper half of the offset
		{Code: equal, K: 0, Jf: 2},
		{Code: load, K: 16 + 3*8},
		{Code: unix.BPF_JMP | unix.BPF_JGE | unix.BPF_K, K: leastRead, Jf: 1},
		{Code: end, K: unix.SECCOMP_RET_USER_NOTIF},
	}
}

// readCall is a pread that waits for its answer.
type readCall struct {
	memory       *os.File // CRIU's
	buffer       int64    // an address in it
	file         *os.File // a copy of CRIU's descriptor
	size, offset uint64
}

// entriesRead answers a read of a pagemap as the kernel would, but as if the hidden mappings had no pages. It returns
// false if the kernel is to answer.
func (u *hiddenMemory) entriesRead(c readCall) bool {
	if c.size%pagemap.EntrySize != 0 || c.offset%pagemap.EntrySize != 0 {
		return false
	}
	s, err := u.space(c.file)
	if err != nil || len(s.may) == 0 {
		return false
	}
	const perWrite = 1 << 13
	left := c.size / pagemap.EntrySize
	buf := make([]pagemap.Entry, min(left, perWrite))
	for addr := c.offset / pagemap.EntrySize * image.PageSize; left > 0; {
		entries := buf[:min(left, perWrite)]
		if s.readShown(c.file, addr, entries) != nil {
			return false
		}
		n, err := c.memory.WriteAt(pagemap.Bytes(entries), c.buffer)
		if err != nil {
			return false
		}
		c.buffer, addr, left = c.buffer+int64(n), addr+uint64(len(entries))*image.PageSize, left-uint64(len(entries))
	}
	return true
}

// readShown fills entries from addr on. All but the shown pages are missing.
func (s *hiddenSpace) readShown(file *os.File, addr uint64, entries []pagemap.Entry) error {
	clear(entries)
	end := addr + uint64(len(entries))*image.PageSize
	first, _ := slices.BinarySearchFunc(s.shown, addr, func(m image.Range, addr uint64) int {
		if m.End <= addr {
			return -1
		}
		return 1
	})
	for _, m := range s.shown[first:] {
		from, to := max(m.Start, addr), min(m.End, end)
		if from >= to {
			break
		}
		if err := pagemap.Read(file, from, entries[(from-addr)/image.PageSize:(to-addr)/image.PageSize]); err != nil {
			return err
		}
	}
	return nil
}

// walk is inspect for a kernel without PAGEMAP_SCAN.
func (s *hiddenSpace) walk(file *os.File) error {
	zero := pagemap.Zero()
	for _, m := range s.may {
		err := pagemap.Each(file, m.Start, m.End, func(addr uint64, entries []pagemap.Entry) error {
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
			return fmt.Errorf("read the pagemap of %#x-%#x: %w", m.Start, m.End, err)
		}
	}
	return nil
}
