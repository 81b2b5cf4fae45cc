package criu

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/proc"
)

// hiddenSpace is the address space of one process, split into hidden and shown memory.
type hiddenSpace struct {
	inner uint64        // its pid in the tree's own namespace
	may   []image.Range // private anonymous memory, which is hidden; sorted
	shown []image.Range // all other private memory; sorted
	end   uint64        // end of the last mapping

	reserved uint64 // bytes of may without any access

	scanned chan struct{} // closed when pages and err are known
	pages   []image.Range
	guarded bool // it has guard pages
	err     error
}

// Layouts of include/uapi/linux/fs.h.
type (
	scanRegion struct{ start, end, categories uint64 }
	scanArg    struct {
		size, flags, start, end, walkEnd, vec, vecLen, maxPages, inverted, mask, anyOf, returned uint64
	}
)

const (
	pageIsFile    = 1 << 2
	pageIsPresent = 1 << 3
	pageIsSwapped = 1 << 4
	pageIsZero    = 1 << 5
	pageIsGuard   = 1 << 8

	maxRegions     = 1 << 15 // CRIU's PAGE_REGIONS_MAX_NR
	regionsPerScan = 1 << 12
)

// newHiddenSpace splits a process's memory, and starts the scan of its hidden pages.
func newHiddenSpace(pid int) (*hiddenSpace, error) {
	s := &hiddenSpace{inner: uint64(proc.InnerPid(pid)), scanned: make(chan struct{})}
	if err := s.part(pid); err != nil {
		return nil, err
	}
	file, err := os.Open(proc.Path(pid, "pagemap"))
	if err != nil {
		return nil, err
	}
	go func() {
		defer close(s.scanned)
		defer file.Close()
		if proc.HasScan() {
			s.err = s.inspect(file, categories())
		} else {
			s.err = s.walk(file, s.unused(pid))
		}
	}()
	return s, nil
}

// scan lists the pages of the shown ranges from asked.start on, and returns the address that it reached.
func (s *hiddenSpace) scan(file *os.File, asked scanArg) (found []scanRegion, to uint64, err error) {
	found = make([]scanRegion, 0, asked.vecLen)
	for _, m := range s.shown {
		asked.end = m.End
		for asked.start = max(asked.start, m.Start); asked.start < asked.end; asked.start = asked.walkEnd {
			if len(found) == cap(found) {
				return found, asked.start, nil
			}
			more, err := scan(file, &asked, found[len(found):cap(found)])
			if err != nil {
				return nil, 0, err
			}
			if asked.walkEnd <= asked.start {
				return nil, 0, fmt.Errorf("the scan of %#x-%#x makes no progress", asked.start, asked.end)
			}
			found = found[:len(found)+len(more)]
		}
	}
	return found, s.end, nil
}

// scan makes one PAGEMAP_SCAN call.
func scan(file *os.File, arg *scanArg, into []scanRegion) ([]scanRegion, error) {
	var pins runtime.Pinner // on a stack, the regions could move before the kernel writes them
	defer pins.Unpin()
	pins.Pin(&into[0])
	arg.vec, arg.vecLen = uint64(uintptr(unsafe.Pointer(&into[0]))), uint64(len(into))
	n, _, e := unix.Syscall(unix.SYS_IOCTL, file.Fd(), pagemapScan, uintptr(unsafe.Pointer(arg)))
	if e != 0 {
		return nil, e
	}
	return into[:n], nil
}

// categories returns what a scan is to tell of each page. Linux knows guard pages since 6.15.
var categories = sync.OnceValue(func() uint64 {
	if mayTell(pageIsGuard) != nil {
		return pageIsPresent
	}
	return pageIsGuard
})

// mayTell returns nil if a PAGEMAP_SCAN can return that category.
func mayTell(category uint64) error {
	file, err := os.Open("/proc/self/pagemap")
	if err != nil {
		return err
	}
	defer file.Close()
	arg := scanArg{size: uint64(unsafe.Sizeof(scanArg{})), end: image.PageSize, mask: pageIsPresent, returned: category}
	if _, err := scan(file, &arg, make([]scanRegion, 1)); err != nil {
		return fmt.Errorf("ask which pages a process has (PAGEMAP_SCAN): %w", err)
	}
	return nil
}

// forDump reports whether this is CRIU's scan for pages to dump (pmc_fill in criu/pagemap-cache.c). CRIU also scans for
// guard pages.
func (a scanArg) forDump() bool {
	return a.size == uint64(unsafe.Sizeof(a)) && a.inverted == pageIsZero|pageIsFile && a.mask == a.inverted &&
		a.anyOf == pageIsPresent|pageIsSwapped && a.vecLen > 0 && a.vecLen <= maxRegions
}

var regionBuffers = sync.Pool{New: func() any { return new([regionsPerScan]scanRegion) }}

// inspect lists the pages that CRIU would have found in the hidden mappings. Unlike CRIU, it does not exclude file pages
// (PAGE_IS_FILE): that test makes the kernel read each page's descriptor, and private anonymous memory has no such
// pages.
func (s *hiddenSpace) inspect(file *os.File, told uint64) error {
	buffer := regionBuffers.Get().(*[regionsPerScan]scanRegion)
	defer regionBuffers.Put(buffer)
	found := buffer[:]
	for _, m := range s.may {
		for m.Start < m.End {
			arg := scanArg{size: uint64(unsafe.Sizeof(scanArg{})), start: m.Start, end: m.End, inverted: pageIsZero, mask: pageIsZero,
				anyOf: pageIsPresent | pageIsSwapped, returned: told, maxPages: proc.ScanSlice}
			regions, err := scan(file, &arg, found)
			switch {
			case err != nil:
				return fmt.Errorf("scan %#x-%#x: %w", m.Start, m.End, err)
			case arg.walkEnd <= m.Start:
				return fmt.Errorf("the scan of %#x-%#x makes no progress", m.Start, m.End)
			}
			for _, r := range regions {
				if r.categories&pageIsGuard == 0 {
					s.pages = append(s.pages, image.Range{Start: r.start, End: r.end})
				} else {
					s.guarded = true
				}
			}
			m.Start = arg.walkEnd
		}
	}
	return nil
}

// part splits a process's memory into what a lazy dump omits (vma_entry_can_be_lazy in criu/include/vma.h) and what
// CRIU is shown. There is no cheap way to tell which mappings are locked, so nothing is hidden of a process with locked
// memory.
func (s *hiddenSpace) part(pid int) error {
	if hasLocked(pid) {
		return nil
	}
	return proc.EachMapping(pid, func(m proc.Mapping) {
		if m.Path == "[vsyscall]" { // outside the user address space
			return
		}
		s.end = m.End
		if m.Shared() {
			return // CRIU skips these file pages, and a scan would visit each in every process
		}
		into := &s.may
		if m.Inode != 0 || isKernels(m.Path) {
			into = &s.shown
		} else if m.Perms == "---p" {
			s.reserved += m.End - m.Start
		}
		if n := len(*into); n > 0 && (*into)[n-1].End == m.Start {
			(*into)[n-1].End = m.End // merge adjacent mappings
		} else {
			*into = append(*into, image.Range{Start: m.Start, End: m.End})
		}
	})
}

// hasLocked reports whether a process has locked memory. It returns true if that is unknown.
func hasLocked(pid int) bool {
	status, err := proc.ReadStatus(pid)
	return err != nil || status.Int("VmLck") > 0
}

// isKernels reports whether a mapping of that name is provided by the kernel, such as [vdso].
func isKernels(name string) bool { return strings.HasPrefix(name, "[v") || name == "[uprobes]" }
