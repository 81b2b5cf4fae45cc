package proc

import (
	"io"
	"os"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/oldkernel"
)

// This file reads /proc/PID/pagemap, which has an entry for each page of an address space
// (Documentation/admin-guide/mm/pagemap.rst).

// pageSize is the size of a page on every machine that drover supports.
const pageSize = 4096

// PagemapEntry describes one page.
type PagemapEntry uint64

// PagemapEntrySize is the size of an PagemapEntry in the file.
const PagemapEntrySize = 8

const (
	frame     PagemapEntry = 1<<55 - 1 // or the place in swap; 0 without CAP_SYS_ADMIN
	softDirty PagemapEntry = 1 << 55
	guard     PagemapEntry = 1 << 58
	file      PagemapEntry = 1 << 61
	swapped   PagemapEntry = 1 << 62
	present   PagemapEntry = 1 << 63
)

// Exists reports whether the page is in memory or in swap.
func (e PagemapEntry) Exists() bool { return e&(present|swapped) != 0 }

// File reports whether the page belongs to a file, to shared memory or to the kernel's huge page of zeros.
func (e PagemapEntry) File() bool { return e&file != 0 }

// Private reports whether the page exists and belongs to the process. zero is the result of ZeroPageEntry.
func (e PagemapEntry) Private(zero PagemapEntry) bool {
	return e.Exists() && e&(file|guard) == 0 && e.Place() != zero
}

// Guard reports whether the page is a guard page (MADV_GUARD_INSTALL), which Linux tells since 6.15.
func (e PagemapEntry) Guard() bool { return e&guard != 0 }

// SoftDirty reports whether the page was written, or its mapping made or extended, since the bits were last cleared.
func (e PagemapEntry) SoftDirty() bool { return e&softDirty != 0 }

// Place returns only where the page is: its frame, or its slot in swap. The next frame's is greater by one.
func (e PagemapEntry) Place() PagemapEntry { return e & (present | swapped | frame) }

// CleanAt reports whether the page is not soft-dirty, and is Private in a place. place is 0, or the Place of an entry
// that was Private.
func (e PagemapEntry) CleanAt(place PagemapEntry) bool {
	return e&(present|swapped|frame|softDirty|file|guard) == place && place != 0
}

// Frame returns the number of the page's frame. It is 0 if the page is not in memory, or if the reader may not know.
func (e PagemapEntry) Frame() uint64 {
	if e&present == 0 {
		return 0
	}
	return uint64(e & frame)
}

// ReadPagemap fills entries from the page at addr on. It returns io.EOF if the address space no longer exists.
func ReadPagemap(f *os.File, addr uint64, entries []PagemapEntry) error {
	_, err := f.ReadAt(PagemapBytes(entries), int64(addr/pageSize*PagemapEntrySize))
	return err
}

// PagemapBytes returns the memory of entries.
func PagemapBytes(entries []PagemapEntry) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(entries))), len(entries)*PagemapEntrySize)
}

// perRead is small enough for the entries to stay in the CPU's cache.
const perRead = 1 << 13

var pagemapBuffers = sync.Pool{New: func() any { return new([perRead]PagemapEntry) }}

// EachPage calls use with the entries of [start, end), in pieces that are valid during the call. It stops at the first error.
// A piece ends at a multiple of 32 MiB or at end.
func EachPage(f *os.File, start, end uint64, use func(addr uint64, entries []PagemapEntry) error) error {
	buf, _ := pagemapBuffers.Get().(*[perRead]PagemapEntry)
	defer pagemapBuffers.Put(buf)
	for start < end {
		entries := buf[:min(perRead-start/pageSize%perRead, (end-start)/pageSize)]
		if len(entries) == 0 {
			return io.ErrShortBuffer // end is no page's
		}
		if err := ReadPagemap(f, start, entries); err != nil {
			return err
		}
		if err := use(start, entries); err != nil {
			return err
		}
		start += uint64(len(entries)) * pageSize
	}
	return nil
}

// ZeroPageEntry returns the Place of the kernel's page of zeros, which stands in for memory that was only read. It returns 0,
// which is no page's Place, if frames are hidden from this process.
var ZeroPageEntry = sync.OnceValue(func() PagemapEntry {
	b, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE)
	if err != nil {
		return 0
	}
	defer unix.Munmap(b)
	f, err := os.Open("/proc/self/pagemap")
	if err != nil {
		return 0
	}
	defer f.Close()
	var e [1]PagemapEntry
	if ReadPagemap(f, uint64(uintptr(unsafe.Pointer(&b[0]))), e[:]) != nil || e[0].Frame() == 0 {
		return 0
	}
	return e[0].Place()
})

// HasScan reports whether the kernel has PAGEMAP_SCAN (Linux 6.7), which skips missing pages instead of listing them.
var HasScan = sync.OnceValue(func() bool {
	f, err := os.Open("/proc/self/pagemap")
	if err != nil {
		return false
	}
	defer f.Close()
	const scan = 0xc0606610
	_, _, e := unix.Syscall(unix.SYS_IOCTL, f.Fd(), scan, 0)
	return e == unix.EFAULT && !oldkernel.Lacks(6, 7)
})
