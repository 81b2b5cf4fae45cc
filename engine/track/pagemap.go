package track

import (
	"errors"
	"fmt"
	"io"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/proc"
)

// include/uapi/linux/fs.h: PAGEMAP_SCAN (Linux 6.7) and its categories of pages.
const (
	pagemapScan     = 0xc0606610
	pageIsWatched   = 1 << 0 // PAGE_IS_WPALLOWED: its mapping is registered for asynchronous write protection
	pageIsWritten   = 1 << 1
	pageIsFile      = 1 << 2
	pageIsPresent   = 1 << 3
	pageIsSwapped   = 1 << 4
	pageIsZero      = 1 << 5 // the kernel's shared zero page
	pageIsGuard     = 1 << 8 // Linux 6.15
	scanProtect     = 1 << 0 // PM_SCAN_WP_MATCHING: protects what it reports, in one step
	scanOnlyWatched = 1 << 1 // PM_SCAN_CHECK_WPASYNC: fails with EPERM where a mapping is not registered
	scanArgSize     = 96
	regionsPerScan  = 4096
)

type region struct{ start, end, categories uint64 }

type scanArg struct {
	size, flags, start, end, walkEnd, vec, vecLen, maxPages, inverted, mask, anyOf, returned uint64
}

// query selects the pages that a scan reports.
type query struct {
	flags uint64
	all   uint64 // categories that a page must have
	none  uint64 // categories that it must not have
	some  uint64 // it must have one of these; if 0, the kernel also scans and protects unpopulated pages
	told  uint64 // categories that are reported
	most  uint64 // maximum pages per call; 0 for no limit
}

// next calls PAGEMAP_SCAN once. It returns the sorted matching ranges in [start, end), valid until the next call, and
// the address where the scan stopped. Holes are skipped cheaply. A failed call may have protected pages without
// reporting them.
func (p *process) next(start, end uint64, q query) (found []region, to uint64, err error) {
	if p.regions == nil {
		p.regions = make([]region, regionsPerScan)
	}
	arg := scanArg{size: scanArgSize, flags: q.flags, start: start, end: end, mask: q.all | q.none, inverted: q.none, anyOf: q.some, returned: q.told,
		vec: uint64(uintptr(unsafe.Pointer(&p.regions[0]))), vecLen: regionsPerScan, maxPages: q.most}
	n, _, e := unix.Syscall(unix.SYS_IOCTL, p.pagemap.Fd(), pagemapScan, uintptr(unsafe.Pointer(&arg)))
	switch {
	case e != 0:
		return nil, start, e
	case arg.walkEnd <= start:
		return nil, start, fmt.Errorf("scan of pid %d does not get beyond %#x", p.pid, start)
	}
	return p.regions[:n], arg.walkEnd, nil
}

// scan calls f with all ranges between start and end that match, and stops at its first error.
func (p *process) scan(start, end uint64, q query, f func(region) error) error {
	for start < end {
		found, to, err := p.next(start, end, q)
		if err != nil {
			return err
		}
		for _, r := range found {
			if err := f(r); err != nil {
				return err
			}
		}
		start = to
	}
	return nil
}

// populated calls f with each range of the mapping that is present or swapped out. In a private mapping it skips
// file-backed pages.
func (p *process) populated(m mapping, f func(start, end uint64) error) error {
	if !p.noScan {
		q := query{some: pageIsPresent | pageIsSwapped}
		if m.private() {
			q.none = pageIsFile
		}
		err := p.scan(m.start, m.end, q, func(r region) error { return f(r.start, r.end) })
		if !errors.Is(err, unix.ENOTTY) && !errors.Is(err, unix.EINVAL) {
			return err
		}
		p.noScan = true
	}
	return p.walk(m, f)
}

// walk implements populated for kernels without PAGEMAP_SCAN.
func (p *process) walk(m mapping, f func(start, end uint64) error) error {
	err := proc.EachPage(p.pagemap, m.start, m.end, func(addr uint64, entries []proc.PagemapEntry) error {
		var found []span
		for i, e := range entries {
			if e.Exists() && (!m.private() || !e.File()) {
				found = addPage(found, addr+uint64(i)*image.PageSize)
			}
		}
		for _, s := range found {
			if err := f(s.start, s.end); err != nil {
				return err
			}
		}
		return nil
	})
	if err == io.EOF { //nolint:errorlint // the process has ended; an error of f that wraps io.EOF is none
		return nil
	}
	return err
}

// has reports whether the process has a page at addr.
func (p *process) has(addr uint64) bool {
	var e [1]proc.PagemapEntry
	return proc.ReadPagemap(p.pagemap, addr, e[:]) == nil && e[0].Exists()
}

// HasGuards reports whether a process has guard pages installed with MADV_GUARD_INSTALL. It returns false if the kernel
// cannot report them. Of those kernels, only Linux 6.13 and 6.14 support guard pages.
func HasGuards(pid int) (bool, error) {
	p, err := openProcess(pid)
	if err != nil {
		return false, err
	}
	defer p.close()
	maps, err := p.maps()
	if err != nil {
		return false, err
	}
	for _, m := range maps {
		if !m.anonymous() {
			continue
		}
		found := false
		err := p.scan(m.start, m.end, query{all: pageIsGuard, told: pageIsGuard}, func(region) error {
			found = true
			return io.EOF
		})
		if found {
			return true, nil
		}
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOTTY) { // the kernel cannot report them
			return false, nil
		}
		if err != nil {
			return false, fmt.Errorf("look for guard pages of pid %d: %w", pid, err)
		}
	}
	return false, nil
}
