package criu

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// hiddenMemory hides private anonymous memory from CRIU in a lazy dump. Otherwise CRIU would map every page into pipes for a
// page server that is never used (criu/page-pipe.c). That costs 60 to 120 ms per GiB during the freeze, and two
// descriptors for every few MiB. So CRIU's page scans are answered as if those mappings had no pages. drover scans them
// itself meanwhile, and adds the pages to the pagemaps that CRIU wrote. The resulting images match those of CRIU's own
// lazy dump. hiddenShared does the same for shared memory.
type hiddenMemory struct {
	interceptor
	// onHost maps the pids that CRIU sees to this host's. It is nil if they are the same.
	onHost func() map[int]int

	// ownFilter is true if the tree's threads have only drover's seccomp filter, which is also hidden from CRIU.
	ownFilter bool
	// late is set only if they have other filters.
	late *lateInterceptor

	members func() []member // first called when the tree is frozen
	closed  atomic.Bool

	mu     sync.Mutex
	spaces map[int]*hiddenSpace // those that CRIU has asked for, by pid on this host
	shared *hiddenShared        // nil if shared memory is not hidden
}

// newHiddenMemory prepares to hide memory from CRIU. It returns nil if that is impossible: the kernel does not support an
// interceptor, or the tree has seccomp filters and a lateInterceptor cannot be set up. The caller closes the result.
func (e *Engine) newHiddenMemory(req engine.DumpRequest) *hiddenMemory {
	if mayIntercept() != nil {
		return nil
	}
	filters := mostFilters(req.Tree)
	u := &hiddenMemory{ownFilter: filters == 1 && req.Options.NoRing, spaces: map[int]*hiddenSpace{}}
	u.members = sync.OnceValue(func() []member { return membersToHide(req.Tree) })
	if filters > 0 && !u.ownFilter {
		var err error
		if u.late, err = e.newLateInterceptor(osfile.Path(req.Images, ".")); err != nil {
			e.log.Info("cannot hide memory from CRIU: the tree has a seccomp filter", "pid", req.Tree.Pid, "reason", err)
			return nil
		}
	}
	if req.Options.PidNS {
		u.onHost = sync.OnceValue(func() map[int]int { return pidsOf(req.Tree.Pid) }) // it is frozen by then
	}
	if !req.Lazy { // only its io_uring is hidden
		u.members = func() []member { return nil }
		u.answer = func(scanCall) (int, bool) { return 0, false }
		return u
	}
	u.answer = u.scanned
	if !proc.HasScan() {
		u.read, u.mayRead = u.entriesRead, u.concernsHidden
	}
	if req.LazyShared {
		u.shared = &hiddenShared{tree: req.Tree}
		u.empty = u.shared.hide
	}
	return u
}

// unfiltered reports whether the tree had no seccomp filter when the dump was prepared.
func (u *hiddenMemory) unfiltered() bool { return !u.ownFilter && u.late == nil }

// prepare readies the thread that starts CRIU.
func (u *hiddenMemory) prepare() error {
	if u.late != nil {
		return nil
	}
	return u.interceptor.prepare()
}

// serve answers the CRIU that the prepared thread has started.
func (u *hiddenMemory) serve(pid int) {
	if u.late != nil {
		u.late.serve(&u.interceptor, pid)
		return
	}
	u.interceptor.serve(pid)
}

// Close unblocks CRIU's intercepted system calls. It is idempotent.
func (u *hiddenMemory) Close() error {
	u.closed.Store(true)
	if u.late != nil {
		u.late.close()
	}
	return u.interceptor.Close()
}

// scanned answers a PAGEMAP_SCAN as the kernel would, but without the hidden pages. It scans on to the end of the
// address space. CRIU remembers how far an answer reaches (pmc_fill in criu/pagemap-cache.c), so it need not ask again
// for each later mapping.
func (u *hiddenMemory) scanned(c scanCall) (int, bool) {
	var arg scanArg
	if _, err := c.memory.ReadAt(bytesOf(&arg, 1), c.argument); err != nil || !arg.forDump() {
		return 0, false
	}
	s, err := u.space(osfile.Path(c.pagemap))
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

// startScans starts to scan the address spaces of the frozen tree in the background, so that CRIU need not wait when it
// asks for their pages.
func (u *hiddenMemory) startScans(hidden *hiddenTasks) {
	u.stopped.Store(true)
	go func() {
		for _, m := range u.members() {
			if u.closed.Load() {
				return
			}
			if !hidden.hides(m.pid) {
				_, _ = m.space() // CRIU is shown all memory of a process that fails
			}
		}
	}()
}

// member is a process of the frozen tree.
type member struct {
	pid   int // on this host
	space func() (*hiddenSpace, error)
}

func membersToHide(t engine.Tree) (all []member) {
	for _, pid := range proc.Tree(t.Pid, t.Cgroup) {
		all = append(all, member{pid, sync.OnceValues(func() (*hiddenSpace, error) { return newHiddenSpace(pid) })})
	}
	return all
}

// space returns the hiddenSpace of the process whose pagemap is open under that path in /proc, and notes that CRIU has
// asked for it.
func (u *hiddenMemory) space(descriptor string) (*hiddenSpace, error) {
	link, err := os.Readlink(descriptor)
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
	all := u.members()
	i := slices.IndexFunc(all, func(m member) bool { return m.pid == pid })
	if i < 0 {
		return nil, fmt.Errorf("pid %d: %w", pid, engine.ErrGone)
	}
	s, err := all[i].space()
	if err != nil {
		return nil, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.spaces[pid] = s
	return s, nil
}

// describe adds the hidden pages and drover's seccomp filter to the images of the finished dump in dir.
func (u *hiddenMemory) describe(dir string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := parallel.Each(slices.Collect(maps.Keys(u.spaces)), func(pid int) error {
		s := u.spaces[pid]
		<-s.scanned
		err := errors.Join(s.err, image.AddLazy(dir, s.inner, s.pages))
		return errs.WrapAs(errs.Failed, err, "note which pages of pid %d were left out", pid)
	}); err != nil {
		return err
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
