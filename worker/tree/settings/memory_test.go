package settings

import (
	"maps"
	"os"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/sysv"
	"drover/internal/linux/thread"
)

const mib = 1 << 20

// TestWhatProcessesShareCountsOnce has children that share private memory with this process, since the fork, and a piece of shared memory.
func TestWhatProcessesShareCountsOnce(t *testing.T) {
	before := MemoryOf([]int{os.Getpid()})
	const private, shared, children = 200 * mib, 100 * mib, 5
	for size, kind := range map[int]int{private: unix.MAP_PRIVATE, shared: unix.MAP_SHARED} {
		b, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, kind|unix.MAP_ANON)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = unix.Munmap(b) }()
		for i := 0; i < len(b); i += 4096 {
			b[i] = 1
		}
	}
	pids := []int{os.Getpid()}
	for range children {
		pid := forkSleeper()
		if pid < 0 {
			t.Fatal(unix.Errno(-pid))
		}
		defer func() {
			_ = unix.Kill(pid, unix.SIGKILL)
			_, _ = unix.Wait4(pid, nil, 0, nil)
		}()
		pids = append(pids, pid)
	}
	near := func(what string, got, want int64) {
		t.Helper()
		if got < want-8*mib || got > want+64*mib { // the program grows meanwhile, and each child has that too
			t.Errorf("%s: %d MiB, want some %d", what, got/mib, want/mib)
		}
	}
	m := MemoryOf(pids)
	near("distinct", m.Distinct, before.Distinct+private+shared)
	near("apart", m.Apart, (children+1)*(before.Apart+private)+2*shared)

	var g MemoryGauge
	if m := g.Read(pids, 7*atOnce, false); m.Distinct != 7*atOnce || m.Apart != 7*atOnce {
		t.Errorf("a tree that has not been measured has %+v", m)
	}
	near("read", g.Read(pids, atOnce, true).Distinct, before.Distinct+private+shared)
	near("read in a move", g.Read(nil, 0, false).Distinct, before.Distinct+private+shared)
}

func TestTheFirstSegmentOfANamespaceCounts(t *testing.T) {
	var segment []byte
	err := thread.Doomed(func() error { return unix.Unshare(unix.CLONE_NEWIPC) }, func() (err error) {
		segment, err = sysv.Make(sysv.Segment{ID: 0, Size: mib})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.SysvShmDetach(segment) }()
	clear(segment)
	sizes := map[[2]uint64]int64{}
	if addShared(os.Getpid(), sizes); !slices.Contains(slices.Collect(maps.Values(sizes)), mib) {
		t.Errorf("it has the shared memory %v", sizes)
	}
}

// forkSleeper makes a child with this process's memory that does nothing. Go's runtime does not work in it.
//
//go:nosplit
//go:norace
func forkSleeper() int {
	pid, _, e := unix.RawSyscall6(unix.SYS_CLONE, uintptr(unix.SIGCHLD), 0, 0, 0, 0, 0)
	if e != 0 {
		return -int(e)
	}
	if pid != 0 {
		return int(pid)
	}
	_, _, _ = unix.RawSyscall(unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0)
	for {
		long := unix.Timespec{Sec: 1000}
		_, _, _ = unix.RawSyscall(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&long)), 0, 0)
	}
}
