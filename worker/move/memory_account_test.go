package move

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
)

// The used part of a reservation is no longer free, so it must not also count as reserved.
func TestMemoryInUseIsNotSubtractedTwice(t *testing.T) {
	const mib, machine, tree = 1 << 20, 1 << 30, 100 << 20
	for _, limit := range []int64{0, 600 * mib} {
		taken := int64(0)
		a := newMemoryAccount(memoryConfig{Free: func() (int64, error) { return machine - taken, nil }, Limit: limit, Stores: Stores{Memory: 400 * mib}})
		room := func() int64 {
			t.Helper()
			room, err := a.Room()
			if err != nil {
				t.Fatal(err)
			}
			return room.Memory
		}
		if err := a.Reserve("m", "", workload.Memory{Distinct: tree}); err != nil {
			t.Fatal(err)
		}
		want := room()
		fd, err := unix.MemfdCreate("store", unix.MFD_CLOEXEC)
		if err != nil {
			t.Fatal(err)
		}
		store, inPlace := os.NewFile(uintptr(fd), "store"), int64(0)
		if err := a.Observe("m", store, func() int64 { return inPlace }); err != nil {
			t.Fatal(err)
		}
		still := func(when string) {
			t.Helper()
			if got := room(); got != want {
				t.Errorf("limit %d MiB, %s: %d MiB are left, want %d", limit/mib, when, got/mib, want/mib)
			}
		}
		if _, err := store.Write(make([]byte, 8*mib)); err != nil {
			t.Fatal(err)
		}
		taken += 8 * mib
		still("part of the store is there")
		inPlace, taken = 4*mib, taken+4*mib
		still("part of the tree's memory is in place")
		if err := unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, 4*mib); err != nil {
			t.Fatal(err)
		}
		taken -= 4 * mib
		still("part of the store has been given back")
		if err := a.grow("m", 101*mib); err != nil {
			t.Errorf("limit %d MiB: %v", limit/mib, err)
		}
		if err := a.grow("m", 700*mib); err == nil {
			t.Errorf("limit %d MiB: a store grows beyond all there is", limit/mib)
		}
		store.Close()
		a.Release("m")
		if left := a.Reserved(); left != 0 {
			t.Errorf("%d bytes are still promised", left)
		}
	}
}
