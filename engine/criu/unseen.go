package criu

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/osfile"
	"drover/internal/proc"
)

// unseen hides private anonymous memory from CRIU in a lazy dump. Otherwise CRIU would map every page into pipes for a
// page server that is never used (criu/page-pipe.c). That costs 60 to 120 ms per GiB during the freeze, and two
// descriptors for every few MiB. So CRIU's page scans are answered as if those mappings had no pages. drover scans them
// itself meanwhile, and adds the pages to the pagemaps that CRIU wrote. The resulting images match those of CRIU's own
// lazy dump. unseenShared does the same for shared memory.
type unseen struct {
	standIn
	tree engine.Tree
	// onHost maps the pids that CRIU sees to this host's. It is nil if they are the same.
	onHost func() map[int]int

	// ownFilter is true if the tree's threads have only drover's seccomp filter, which is also hidden from CRIU.
	ownFilter bool
	// late is set only if they have other filters.
	late *lateStandIn

	mu     sync.Mutex
	spaces map[int]*unseenSpace // by pid on this host
	shared *unseenShared        // nil if shared memory is not hidden
}

// unseenSpace is the address space of one process, split into hidden and shown memory.
type unseenSpace struct {
	inner uint64        // its pid in the tree's own namespace
	may   []image.Range // private anonymous memory, which is hidden; sorted
	shown []image.Range // all other private memory; sorted
	end   uint64        // end of the last mapping

	looked chan struct{} // closed when pages and err are known
	pages  []image.Range
	err    error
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

	mostRegions    = 1 << 15 // CRIU's PAGE_REGIONS_MAX_NR
	regionsPerLook = 1 << 12
)

// newUnseen prepares to hide memory from CRIU. It returns nil if that is impossible: the kernel does not support a
// standIn, or the tree has seccomp filters and a lateStandIn cannot be set up. The caller closes the result.
func (e *Engine) newUnseen(req engine.DumpRequest) *unseen {
	if mayStandIn() != nil {
		return nil
	}
	filters := mostFilters(req.Tree)
	u := &unseen{tree: req.Tree, ownFilter: filters == 1 && req.Options.NoRing, spaces: map[int]*unseenSpace{}}
	if filters > 0 && !u.ownFilter {
		var err error
		if u.late, err = e.newLateStandIn(osfile.Path(req.Images, ".")); err != nil {
			e.log.Info("cannot hide memory from CRIU: the tree has a seccomp filter", "pid", req.Tree.Pid, "reason", err)
			return nil
		}
	}
	if req.Options.PidNS {
		u.onHost = sync.OnceValue(func() map[int]int { return pidsOf(req.Tree.Pid) }) // it is frozen by then
	}
	u.answer = u.scanned
	if req.LazyShared {
		u.shared = &unseenShared{tree: req.Tree}
		u.empty = u.shared.hide
	}
	return u
}

// unfiltered reports whether the tree had no seccomp filter when the dump was prepared.
func (u *unseen) unfiltered() bool { return !u.ownFilter && u.late == nil }

// prepare readies the thread that starts CRIU.
func (u *unseen) prepare() error {
	if u.late != nil {
		return nil
	}
	return u.standIn.prepare()
}

// serve answers the CRIU that the prepared thread has started.
func (u *unseen) serve(pid int) {
	if u.late != nil {
		u.late.serve(&u.standIn, pid)
		return
	}
	u.standIn.serve(pid)
}

// Close unblocks CRIU's intercepted system calls. It is idempotent.
func (u *unseen) Close() error {
	if u.late != nil {
		u.late.close()
	}
	return u.standIn.Close()
}

// scanned answers a PAGEMAP_SCAN as the kernel would, but without the hidden pages. It scans on to the end of the
// address space. CRIU remembers how far an answer reaches (pmc_fill in criu/pagemap-cache.c), so it need not ask again
// for each later mapping.
func (u *unseen) scanned(c scanCall) (int, bool) {
	var arg scanArg
	if _, err := c.memory.ReadAt(bytesOf(&arg, 1), c.argument); err != nil || !arg.forDump() {
		return 0, false
	}
	s, err := u.space(c.pagemap, arg.returned)
	if err != nil || len(s.may) == 0 || arg.end > s.end {
		return 0, false
	}
	found, to, err := s.scan(c.pagemap, arg)
	if err != nil {
		return 0, false
	}
	arg.walkEnd = to
	if len(found) > 0 {
		if _, err := c.memory.WriteAt(bytesOf(&found[0], len(found)), int64(arg.vec)); err != nil {
			return 0, false
		}
	}
	_, err = c.memory.WriteAt(bytesOf(&arg, 1), c.argument)
	return len(found), err == nil
}

// scan lists the pages of the shown ranges from asked.start on, and returns the address that it reached.
func (s *unseenSpace) scan(pagemap *os.File, asked scanArg) (found []scanRegion, to uint64, err error) {
	found = make([]scanRegion, 0, asked.vecLen)
	for _, m := range s.shown {
		asked.end = m.End
		for asked.start = max(asked.start, m.Start); asked.start < asked.end; asked.start = asked.walkEnd {
			if len(found) == cap(found) {
				return found, asked.start, nil
			}
			more, err := scan(pagemap, &asked, found[len(found):cap(found)])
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
func scan(pagemap *os.File, arg *scanArg, into []scanRegion) ([]scanRegion, error) {
	var pins runtime.Pinner // on a stack, the regions could move before the kernel writes them
	defer pins.Unpin()
	pins.Pin(&into[0])
	arg.vec, arg.vecLen = uint64(uintptr(unsafe.Pointer(&into[0]))), uint64(len(into))
	n, _, e := unix.Syscall(unix.SYS_IOCTL, pagemap.Fd(), pagemapScan, uintptr(unsafe.Pointer(arg)))
	if e != 0 {
		return nil, e
	}
	return into[:n], nil
}

// mayScan returns nil if the kernel supports PAGEMAP_SCAN (Linux 6.7).
func mayScan() error {
	pagemap, err := os.Open("/proc/self/pagemap")
	if err != nil {
		return err
	}
	defer pagemap.Close()
	arg := scanArg{size: uint64(unsafe.Sizeof(scanArg{})), end: image.PageSize, mask: pageIsPresent, returned: pageIsPresent}
	if _, err := scan(pagemap, &arg, make([]scanRegion, 1)); err != nil {
		return fmt.Errorf("ask which pages a process has (PAGEMAP_SCAN): %w", err)
	}
	return nil
}

// forDump reports whether this is CRIU's scan for pages to dump (pmc_fill in criu/pagemap-cache.c). CRIU also scans for
// guard pages.
func (a scanArg) forDump() bool {
	return a.size == uint64(unsafe.Sizeof(a)) && a.inverted == pageIsZero|pageIsFile && a.mask == a.inverted &&
		a.anyOf == pageIsPresent|pageIsSwapped && a.vecLen > 0 && a.vecLen <= mostRegions
}

// space returns the unseenSpace of the process that pagemap belongs to. The first call for a process starts the scan of
// its hidden pages. told is the set of page categories that CRIU requested, so the kernel supports them.
func (u *unseen) space(pagemap *os.File, told uint64) (*unseenSpace, error) {
	link, err := os.Readlink(osfile.Path(pagemap))
	if err != nil {
		return nil, err
	}
	name, ok := strings.CutPrefix(strings.TrimSuffix(link, "/pagemap"), "/proc/")
	pid, err := strconv.Atoi(name)
	if !ok || err != nil {
		return nil, fmt.Errorf("%s is not the pagemap of a process", link)
	}
	if u.onHost != nil {
		pid = u.onHost()[pid]
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if s := u.spaces[pid]; s != nil {
		return s, nil
	}
	if !slices.Contains(proc.Tree(u.tree.Pid, u.tree.Cgroup), pid) {
		return nil, fmt.Errorf("pid %d: %w", pid, engine.ErrGone)
	}
	s := &unseenSpace{inner: uint64(proc.InnerPid(pid)), looked: make(chan struct{})}
	if err := s.part(pid); err != nil {
		return nil, err
	}
	own, err := os.Open(fmt.Sprintf("/proc/%d/pagemap", pid)) // CRIU's own may be closed meanwhile
	if err != nil {
		return nil, err
	}
	u.spaces[pid] = s
	go func() {
		defer close(s.looked)
		defer own.Close()
		s.err = s.look(own, told)
	}()
	return s, nil
}

// look lists the pages that CRIU would have found in the hidden mappings. Unlike CRIU, it does not exclude file pages
// (PAGE_IS_FILE): that test makes the kernel read each page's descriptor, and private anonymous memory has no such
// pages.
func (s *unseenSpace) look(pagemap *os.File, told uint64) error {
	found := make([]scanRegion, regionsPerLook)
	for _, m := range s.may {
		for m.Start < m.End {
			arg := scanArg{size: uint64(unsafe.Sizeof(scanArg{})), start: m.Start, end: m.End, inverted: pageIsZero, mask: pageIsZero,
				anyOf: pageIsPresent | pageIsSwapped, returned: told, maxPages: proc.ScanSlice}
			regions, err := scan(pagemap, &arg, found)
			switch {
			case err != nil:
				return fmt.Errorf("scan %#x-%#x: %w", m.Start, m.End, err)
			case arg.walkEnd <= m.Start:
				return fmt.Errorf("the scan of %#x-%#x makes no progress", m.Start, m.End)
			}
			for _, r := range regions {
				if r.categories&pageIsGuard == 0 {
					s.pages = append(s.pages, image.Range{Start: r.start, End: r.end})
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
func (s *unseenSpace) part(pid int) error {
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

// describe adds the hidden pages and drover's seccomp filter to the images of the finished dump in dir.
func (u *unseen) describe(dir string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	for pid, s := range u.spaces {
		<-s.looked
		if err := errors.Join(s.err, image.AddLazy(dir, s.inner, s.pages)); err != nil {
			return errs.New(errs.Failed, "note which pages of pid %d were left out: %w", pid, err)
		}
	}
	if u.ownFilter {
		if err := describeFilter(dir); err != nil {
			return errs.New(errs.Failed, "note the seccomp filter: %w", err)
		}
	}
	if u.shared != nil {
		return u.shared.describe(dir)
	}
	return nil
}

// bytesOf returns the memory of n values starting at v, without copying it.
func bytesOf[T any](v *T, n int) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(v)), n*int(unsafe.Sizeof(*v)))
}
