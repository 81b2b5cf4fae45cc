package cachewatch

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"drover/testenv/testseed/property"
)

// disks returns a tmpfs, and an ext4 that lies in it.
func disks(t *testing.T) (memory, disk *os.File) {
	dirs := []string{t.TempDir(), t.TempDir()}
	t.Cleanup(func() {
		unix.Unmount(dirs[1], unix.MNT_DETACH)
		unix.Unmount(dirs[0], unix.MNT_DETACH)
	})
	const script = `mount -t tmpfs drover-test "$0" && mkfs.ext4 -q -b 4096 "$0/disk" 64M && mount -o loop "$0/disk" "$1"`
	if out, err := exec.Command("sh", "-c", script, dirs[0], dirs[1]).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	memory, err1 := os.Open(dirs[0])
	disk, err2 := os.Open(dirs[1])
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { memory.Close(); disk.Close() })
	return memory, disk
}

func TestAFileSystemWithoutEventsIsRefused(t *testing.T) {
	memory, _ := disks(t)
	if _, err := Open(memory); err == nil || !strings.Contains(err.Error(), "is not ext4") {
		t.Errorf("a tmpfs: %v", err)
	}
}

func TestTheProbeNoticesAMissingEvent(t *testing.T) {
	_, disk := disks(t)
	all := ofPageCache
	defer func() { ofPageCache = all }()
	for i := range all {
		ofPageCache = slices.Delete(slices.Clone(all), i, i+1)
		if _, err := Open(disk); err == nil || !strings.Contains(err.Error(), "was not reported") {
			t.Fatalf("without %s: %v", all[i].name, err)
		}
		if shared.listener != nil {
			t.Error("the programs are still in the kernel")
		}
	}
}

func TestAllHasChangedWhenTheRingOverflows(t *testing.T) {
	_, disk := disks(t)
	v, err := Open(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	const size = 1024 * Block
	watch := func(name string) (*os.File, *File) {
		f, err := os.Create(disk.Name() + "/" + name)
		if err = errors.Join(err, f.Truncate(size)); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		w, err := v.Watch(f)
		if err != nil {
			t.Fatal(err)
		}
		return f, w
	}
	quiet, w := watch("quiet")
	defer w.Close()
	busy, other := watch("busy")
	defer other.Close()
	open := func() *os.File { f, _ := os.Open(quiet.Name()); return f }
	for try := 0; len(w.Take(quiet, size, true)) > 0; try++ {
		if err := v.Settle(t.Context(), map[*File]func() *os.File{w: open}); err != nil || try == 10 {
			t.Fatalf("a file that nobody writes never comes to rest: %v", err)
		}
	}

	v.listener.mu.Lock() // nobody drains the ring
	for lost, left := uint64(0), 10_000; lost == 0 && left > 0; left-- {
		unix.Fadvise(int(busy.Fd()), 0, size, unix.FADV_WILLNEED)
		unix.Fadvise(int(busy.Fd()), 0, size, unix.FADV_DONTNEED)
		v.listener.overflows.Lookup(uint32(0), &lost)
	}
	v.listener.mu.Unlock()
	if got := w.Take(quiet, size, true); !slices.Equal(got, []Range{{0, size}}) {
		t.Errorf("after events were lost, changed are %v", got)
	}
}

func TestRangesAreASet(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		var s ranges
		var want, got uint64
		bits := func(r Range) uint64 { return 1<<r.End - 1<<r.Start }
		for _, start := range rapid.SliceOf(rapid.Int64Range(0, 50)).Draw(t, "starts") {
			r := Range{start, start + rapid.Int64Range(1, 9).Draw(t, "length")}
			s.add(r)
			want |= bits(r)
		}
		size, end := rapid.Int64Range(0, 60).Draw(t, "size"), int64(-1)
		for _, r := range clip(s.take(), size) {
			if r.Start <= end || r.End <= r.Start {
				t.Fatalf("%v follows %d", r, end)
			}
			got, end = got|bits(r), r.End
		}
		if want &= bits(Range{0, size}); got != want {
			t.Fatalf("%b, want %b", got, want)
		}
	})
}
