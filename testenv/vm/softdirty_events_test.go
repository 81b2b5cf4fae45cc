package vm_test

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/linux/proc"
	"drover/testenv/internal/fixture"
	"drover/testenv/testwait"
)

const hugeBytes = 512 * image.PageSize

// eventsAreNoted tests track.MMWatch, which needs a kernel that allows tracing programs.
func eventsAreNoted(t *testing.T) {
	t.Run("faults", faultsAreNotedOnlyWhileTheBitsAreReadAndCleared)
	t.Run("new mapping", faultsInANewMappingAreNoted)
	t.Run("calls", movesAndChangesOfProtectionAreNoted)
	t.Run("cleared by others", bitsThatSomebodyElseClearsMakeTheRangesIncomplete)
	t.Run("overflow", moreEventsThanFitMakeTheRangesIncomplete)
	t.Run("execve", anAddressSpaceHasOneWatchUntilItIsReplaced)
}

// blocks are three blocks of this process's, each the size of a huge page and aligned like one, with small pages.
type blocks []byte

func newBlocks(t *testing.T) blocks {
	t.Helper()
	all, err := unix.Mmap(-1, 0, 4*hugeBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	fixture.Check(t, err)
	t.Cleanup(func() { _ = unix.Munmap(all) })
	_ = unix.Madvise(all, unix.MADV_NOHUGEPAGE) // a kernel without huge pages refuses
	return all[-uintptr(unsafe.Pointer(&all[0]))%hugeBytes:][:3*hugeBytes]
}

func (m blocks) at(offset uint64) uint64 { return uint64(uintptr(unsafe.Pointer(&m[0]))) + offset }

// expect takes the events, and compares those that begin in m with the ranges in want, which are relative to m.
func (m blocks) expect(t *testing.T, w *track.MMWatch, want ...image.Range) {
	t.Helper()
	var got []image.Range
	ranges, _ := w.Take()
	for _, r := range ranges {
		if r.Start >= m.at(0) && r.Start < m.at(uint64(len(m))) {
			got = append(got, image.Range{Start: r.Start - m.at(0), End: r.End - m.at(0)})
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("noted %#x, want %#x", got, want)
	}
}

func watchOf(t *testing.T, pid int) *track.MMWatch {
	t.Helper()
	w, err := track.OpenMMWatch(pid)
	fixture.Check(t, err)
	t.Cleanup(w.Close)
	return w
}

func nothing() error { return nil }

func faultsAreNotedOnlyWhileTheBitsAreReadAndCleared(t *testing.T) {
	m, w := newBlocks(t), watchOf(t, os.Getpid())
	fixture.Check(t, unix.Madvise(m[:2*image.PageSize], unix.MADV_POPULATE_READ)) // the page of zeros, which is protected
	fixture.Check(t, w.Clear(nothing))
	w.Take()

	m[0]++
	m[hugeBytes]++
	m.expect(t, w)
	fixture.Check(t, w.Clear(func() error { m[image.PageSize+5]++; return nil }))
	m.expect(t, w, image.Range{Start: image.PageSize, End: 2 * image.PageSize})
	fixture.Check(t, w.Clear(func() error { m[2*hugeBytes+3*image.PageSize] = 1; return nil })) // this could be a huge page's
	m.expect(t, w, image.Range{Start: 2 * hugeBytes, End: 3 * hugeBytes})
}

func faultsInANewMappingAreNoted(t *testing.T) {
	w := watchOf(t, os.Getpid())
	m := newBlocks(t)
	m[hugeBytes+5]++
	m.expect(t, w, image.Range{Start: hugeBytes, End: 2 * hugeBytes})
}

func movesAndChangesOfProtectionAreNoted(t *testing.T) {
	m, w := newBlocks(t), watchOf(t, os.Getpid())
	fixture.Check(t, unix.Mprotect(m[image.PageSize:3*image.PageSize-1], unix.PROT_READ))
	if ranges, _ := w.Ranges(); len(ranges) == 0 { // and it keeps them
		t.Error("nothing was noted")
	}
	m.expect(t, w, image.Range{Start: image.PageSize, End: 3 * image.PageSize})

	_, err := unix.MremapPtr(unsafe.Pointer(&m[hugeBytes]), hugeBytes, unsafe.Pointer(&m[2*hugeBytes]), hugeBytes,
		unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED|unix.MREMAP_DONTUNMAP)
	fixture.Check(t, err)
	m.expect(t, w, image.Range{Start: 2 * hugeBytes, End: 3 * hugeBytes})
	_, err = unix.MremapPtr(unsafe.Pointer(&m[hugeBytes]), image.PageSize, nil, image.PageSize, 0)
	fixture.Check(t, err)
	m.expect(t, w)
}

// sleeper starts a process that replaces its address space when its input ends.
func sleeper(t *testing.T) (pid int, execute func() error) {
	t.Helper()
	cmd := exec.Command("sh", "-c", "echo; read line; exec sleep 600")
	in, err := cmd.StdinPipe()
	fixture.Check(t, err)
	out, err := cmd.StdoutPipe()
	fixture.Check(t, err)
	fixture.Check(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	_, err = out.Read(make([]byte, 1))
	fixture.Check(t, err)
	return cmd.Process.Pid, in.Close
}

func bitsThatSomebodyElseClearsMakeTheRangesIncomplete(t *testing.T) {
	pid, _ := sleeper(t)
	other, _ := sleeper(t)
	w, beside := watchOf(t, pid), watchOf(t, other)
	fixture.Check(t, errors.Join(w.Clear(nothing), beside.Clear(nothing)))
	if _, complete := w.Take(); !complete {
		t.Fatal("the ranges are incomplete after its own clearing")
	}
	fixture.Check(t, os.WriteFile(proc.Path(pid, "clear_refs"), []byte("4"), 0))
	if _, complete := w.Take(); complete {
		t.Error("it has not noticed")
	}
	for _, w := range []*track.MMWatch{w, beside} {
		if _, complete := w.Take(); !complete {
			t.Error("the ranges are still incomplete, or those of another process are")
		}
	}
}

func moreEventsThanFitMakeTheRangesIncomplete(t *testing.T) {
	m, w := newBlocks(t), watchOf(t, os.Getpid())
	for i := range 1<<16 + 1 {
		from := i % 512 * image.PageSize
		fixture.Check(t, unix.Mprotect(m[from:][:(1+i/512)*image.PageSize], unix.PROT_READ|unix.PROT_WRITE))
	}
	if _, complete := w.Take(); complete {
		t.Error("the ranges are complete")
	}
}

func anAddressSpaceHasOneWatchUntilItIsReplaced(t *testing.T) {
	pid, execute := sleeper(t)
	w := watchOf(t, pid)
	if _, err := track.OpenMMWatch(pid); !errors.Is(err, track.ErrBusy) {
		t.Errorf("a second watch: %v", err)
	}
	fixture.Check(t, w.Check())
	fixture.Check(t, execute())
	testwait.Until(t, "it has noticed execve", func() bool { return errors.Is(w.Check(), track.ErrOther) })
	watchOf(t, pid)
}
