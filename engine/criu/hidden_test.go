package criu

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/linux/proc"
)

func TestPrivateMemoryOfAProcessIsFoundInItsMaps(t *testing.T) {
	private := mapped(t, 1, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	shared := mapped(t, 1, unix.MAP_SHARED|unix.MAP_ANONYMOUS)
	var s hiddenSpace
	if err := s.part(os.Getpid()); err != nil {
		t.Fatal(err)
	}
	has := func(all []image.Range, at uint64) bool {
		return slices.ContainsFunc(all, func(r image.Range) bool { return r.Start <= at && at < r.End })
	}
	if !has(s.may, private) || has(s.shown, private) || has(s.may, shared) || has(s.shown, shared) {
		t.Errorf("private %#x, shared %#x: not shown %x, shown %x", private, shared, s.may, s.shown)
	}
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(maps)) {
		from, _, _ := strings.Cut(line, "-")
		start, err := strconv.ParseUint(from, 16, 64)
		if err != nil || strings.Contains(line, "[v") && has(s.may, start) {
			t.Errorf("of the kernel's own: %s, %v", line, err)
		}
	}
}

func TestPagesThatAreNotShownAreFound(t *testing.T) {
	pages := mappedBytes(t, 8, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	at := addressOf(pages)
	var want []uint64
	for _, i := range []uint64{1, 3, 4} {
		pages[i*image.PageSize] = 1
		want = append(want, at+i*image.PageSize)
	}
	if pages[6*image.PageSize] != 0 { // which maps the kernel's page of zeros
		t.Fatal("new memory is not empty")
	}
	pagemap, err := os.Open("/proc/self/pagemap")
	if err != nil {
		t.Fatal(err)
	}
	defer pagemap.Close()
	for how, find := range map[string]func(*hiddenSpace) error{
		"scanning": func(s *hiddenSpace) error { return s.inspect(pagemap, pageIsPresent|pageIsSwapped) },
		"reading":  func(s *hiddenSpace) error { return s.walk(pagemap, nil) },
	} {
		var s hiddenSpace
		if err := errors.Join(s.part(os.Getpid()), find(&s)); err != nil {
			t.Fatal(err)
		}
		var got []uint64
		for _, r := range s.pages {
			for page := max(r.Start, at); page < min(r.End, at+8*image.PageSize); page += image.PageSize {
				got = append(got, page)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has found the pages %#x, want %#x", how, got, want)
		}
	}
}

func TestReservedAddressSpaceIsSkippedButNotPagesWithoutAccess(t *testing.T) {
	const size = 64 << 30
	all, err := unix.Mmap(-1, 0, size, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(all)
	used := all[size/2:][:3*image.PageSize] // the middle one of these is closed again
	if err := unix.Mprotect(used, unix.PROT_READ|unix.PROT_WRITE); err != nil {
		t.Fatal(err)
	}
	used[0], used[image.PageSize], used[2*image.PageSize] = 1, 1, 1
	file, err := os.Open("/proc/self/pagemap")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var s hiddenSpace
	if err := errors.Join(unix.Mprotect(used[image.PageSize:2*image.PageSize], unix.PROT_NONE), s.part(os.Getpid())); err != nil {
		t.Fatal(err)
	}
	unused, want := s.unused(os.Getpid()), image.Range{Start: addressOf(used), End: addressOf(used) + 3*image.PageSize}
	if !slices.ContainsFunc(unused, func(r image.Range) bool { return r.End == want.Start }) {
		t.Errorf("the reservation below %#x is not among %#x", want.Start, unused)
	}
	if err := s.walk(file, unused); err != nil || !slices.Contains(s.pages, want) {
		t.Errorf("%#x is not among the pages %#x: %v", want, s.pages, err)
	}
}

func TestAReadOfAPagemapShowsOnlyThePagesOfFiles(t *testing.T) {
	hidden := mappedBytes(t, 1, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE)
	file, _ := ofFile(t, 8, 1, 3, 4)
	c := readCall{pid: os.Getpid()}
	for into, name := range map[**os.File]string{&c.memory: "mem", &c.file: "pagemap"} {
		f, err := os.OpenFile("/proc/self/"+name, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		*into = f
	}
	u := &hiddenMemory{spaces: map[int]*hiddenSpace{}}
	u.members = sync.OnceValue(func() []member { return membersToHide(engine.Tree{Pid: os.Getpid()}) })
	buffer := mappedBytes(t, 1, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	private := func(addr, pages uint64) (found []int) {
		copy(buffer, strings.Repeat("\x80", len(buffer))) // CRIU reuses its buffer
		c.buffer, c.offset, c.size = int64(addressOf(buffer)), addr/image.PageSize*proc.PagemapEntrySize, pages*proc.PagemapEntrySize
		if !u.entriesRead(c) {
			t.Fatal("the read was left to the kernel")
		}
		got := make([]proc.PagemapEntry, pages)
		copy(proc.PagemapBytes(got), buffer)
		for i, e := range got {
			if e.Private(proc.ZeroPageEntry()) {
				found = append(found, i)
			}
		}
		return found
	}
	if got := private(file.Start, 8); !slices.Equal(got, []int{1, 3, 4}) {
		t.Errorf("of the file it shows the pages %d", got)
	}
	if got := private(addressOf(hidden), 1); got != nil {
		t.Error("it shows a hidden page")
	}
}

func TestAProcessThatHasLockedMemoryIsShownWhole(t *testing.T) {
	at := mapped(t, 1, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_LOCKED)
	var s hiddenSpace
	if err := s.part(os.Getpid()); err != nil || len(s.may) > 0 {
		t.Errorf("%d mappings, with %#x locked, %v", len(s.may), at, err)
	}
}

// TestAProcessOfManyMappingsIsAskedAboutOnce: whatever lies in a process's memory, CRIU has its answer about all of it after the first
// mapping, and is told of the pages that it is shown. Each question costs tens of microseconds in the freeze.
func TestAProcessOfManyMappingsIsAskedAboutOnce(t *testing.T) {
	const many = 2000
	hidden := mapped(t, many, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	for i := uint64(0); i < many; i += 2 {
		if _, _, e := unix.Syscall(unix.SYS_MPROTECT, uintptr(hidden+i*image.PageSize), image.PageSize, unix.PROT_NONE); e != 0 {
			t.Fatal(e)
		}
	}
	file, want := ofFile(t, 8, 1, 3, 4)
	pagemap, err := os.Open("/proc/self/pagemap")
	if err != nil {
		t.Fatal(err)
	}
	defer pagemap.Close()
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		t.Fatal(err)
	}
	for _, capacity := range []uint64{maxRegions, 1} { // for regions in an answer
		a := asker{pagemap: pagemap, capacity: capacity, hiddenMemory: &hiddenMemory{spaces: map[int]*hiddenSpace{}}}
		a.hiddenMemory.members = sync.OnceValue(func() []member { return membersToHide(engine.Tree{Pid: os.Getpid()}) })
		for line := range strings.Lines(string(maps)) {
			var m image.Range
			if _, err := fmt.Sscanf(line, "%x-%x", &m.Start, &m.End); err != nil {
				t.Fatal(err)
			}
			if m.Start>>63 == 0 { // not vsyscall
				a.ask(t, m)
			}
		}
		if told := a.within(file); !slices.Equal(told, want) {
			t.Errorf("told of the pages %x of a file, want %x", told, want)
		}
		if told := a.within(image.Range{Start: hidden, End: hidden + many*image.PageSize}); len(told) > 0 {
			t.Errorf("told of %d pages that are not shown", len(told))
		}
		if most := 1 + a.regions/int(capacity); a.questions > most {
			t.Errorf("%d questions about %d mappings, want %d at most", a.questions, strings.Count(string(maps), "\n"), most)
		}
	}
}

// ofFile maps pages of a file that the process has written to some of: these are its own, and shown.
func ofFile(t *testing.T, pages int, own ...uint64) (all image.Range, written []uint64) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, make([]byte, pages*image.PageSize), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := unix.Mmap(int(f.Fd()), 0, pages*image.PageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Munmap(b) })
	all.Start = uint64(uintptr(unsafe.Pointer(&b[0])))
	all.End = all.Start + uint64(len(b))
	for _, i := range own {
		b[i*image.PageSize] = 1
		written = append(written, all.Start+i*image.PageSize)
	}
	return all, written
}

// asker asks as CRIU does: mapping for mapping, if its last answer does not reach so far (pmc_get_map and should_dump_page in criu).
type asker struct {
	hiddenMemory *hiddenMemory
	pagemap      *os.File
	capacity     uint64
	questions    int
	regions      int // in all answers
	reach        image.Range
	found        []scanRegion
}

func (a *asker) ask(t *testing.T, m image.Range) {
	t.Helper()
	for at := m.Start; at < m.End && (at < a.reach.Start || a.reach.End < m.End); at = a.reach.End {
		memory, err := os.CreateTemp(t.TempDir(), "criu")
		if err != nil {
			t.Fatal(err)
		}
		defer memory.Close()
		arg := question(at, m.End)
		arg.vec, arg.vecLen = 4096, a.capacity
		if _, err := memory.WriteAt(bytesOf(&arg, 1), 64); err != nil {
			t.Fatal(err)
		}
		n, ok := a.hiddenMemory.scanned(scanCall{memory, 64, a.pagemap})
		a.questions++
		found := make([]scanRegion, n+1)
		_, err = memory.ReadAt(bytesOf(&arg, 1), 64)
		if _, err2 := memory.ReadAt(bytesOf(&found[0], n), 4096); !ok || err != nil || n > 0 && err2 != nil || arg.walkEnd <= at {
			t.Fatalf("%#x-%#x: %d, %t, %v, %v, up to %#x", at, m.End, n, ok, err, err2, arg.walkEnd)
		}
		// An earlier answer may have reached into this mapping. CRIU forgets that part when it asks again.
		a.found = slices.DeleteFunc(a.found, func(r scanRegion) bool { return r.start >= at })
		a.found, a.regions = append(a.found, found[:n]...), a.regions+n
		a.reach = image.Range{Start: at, End: arg.walkEnd}
	}
}

// within are the pages of a range that it was told of.
func (a *asker) within(m image.Range) (pages []uint64) {
	for _, r := range a.found {
		for at := max(r.start, m.Start); at < min(r.end, m.End); at += image.PageSize {
			pages = append(pages, at)
		}
	}
	return pages
}

// question is CRIU's.
func question(start, end uint64) scanArg {
	return scanArg{size: uint64(unsafe.Sizeof(scanArg{})), start: start, end: end, inverted: pageIsZero | pageIsFile, mask: pageIsZero | pageIsFile,
		anyOf: pageIsPresent | pageIsSwapped, returned: pageIsPresent | pageIsSwapped}
}

func TestWithoutAnInjectorATreeWithAFilterIsShownWhole(t *testing.T) {
	begin, end := make(chan error), make(chan struct{})
	go func() {
		begin <- onDoomedThread([]func() error{func() error {
			l, err := listen(scanFilter())
			if err != nil {
				return err
			}
			begin <- nil
			<-end
			return l.Close()
		}})
	}()
	if err := <-begin; err != nil {
		t.Fatal(err)
	}
	self := engine.Tree{Pid: os.Getpid()}
	if n := mostFilters(self); n != 1 || New(Config{}).newHiddenMemory(engine.DumpRequest{Tree: self}) != nil {
		t.Errorf("a thread has a filter, and %d were seen", n)
	}
	if u := New(Config{}).newHiddenMemory(engine.DumpRequest{Tree: self, Options: engine.Options{NoRing: true}}); u == nil || !u.ownFilter {
		t.Error("a tree that has drover's own filter is shown whole")
	}
	close(end)
	if err := <-begin; err != nil {
		t.Fatal(err)
	}
}

// mapped maps pages until the test ends.
func mapped(t *testing.T, pages, flags int) uint64 {
	t.Helper()
	return addressOf(mappedBytes(t, pages, flags))
}

func addressOf(b []byte) uint64 { return uint64(uintptr(unsafe.Pointer(&b[0]))) }

func mappedBytes(t *testing.T, pages, flags int) []byte {
	t.Helper()
	b, err := unix.Mmap(-1, 0, pages*image.PageSize, unix.PROT_READ|unix.PROT_WRITE, flags)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Munmap(b) })
	return b
}

// TestAStandInAnswersWhatItIsFor: a process that asks for its own pages gets the interceptor's answer, and all else is the kernel's.
func TestAStandInAnswersWhatItIsFor(t *testing.T) {
	if err := mayIntercept(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		answers bool
		want    string
	}{{true, "12345"}, {false, "1"}} {
		s := interceptor{answer: func(scanCall) (int, bool) { return 12345, c.answers }}
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), scansEnv+"=1")
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := onDoomedThread([]func() error{s.prepare, cmd.Start}); err != nil {
			t.Fatal(err)
		}
		s.serve(cmd.Process.Pid)
		said, _ := bufio.NewReader(out).ReadString('\n')
		if err := errors.Join(cmd.Wait(), s.Close(), s.Close()); err != nil || strings.TrimSpace(said) != c.want {
			t.Errorf("got %q, want %q; %v", said, c.want, err)
		}
	}
}

const scansEnv = "DROVER_TEST_SCANS"

// A process that asks for its own pages does so on its first thread, as CRIU does, whose only one it is.
func init() {
	if os.Getenv(scansEnv) != "" {
		scanOwnPages()
		os.Exit(0)
	}
}

// scanOwnPages says what PAGEMAP_SCAN returns for one page that is there.
func scanOwnPages() {
	f, err := os.Open("/proc/self/pagemap")
	page := make([]byte, 2*image.PageSize)
	page[0], page[len(page)-1] = 1, 1
	at := uint64(uintptr(unsafe.Pointer(&page[image.PageSize-1]))) / image.PageSize * image.PageSize
	var found [4]scanRegion
	arg := question(at, at+image.PageSize)
	arg.vec, arg.vecLen = uint64(uintptr(unsafe.Pointer(&found))), 4
	n, _, e := unix.Syscall(unix.SYS_IOCTL, f.Fd(), pagemapScan, uintptr(unsafe.Pointer(&arg)))
	if err != nil || e != 0 {
		fmt.Println(err, e)
		return
	}
	fmt.Println(n)
}
