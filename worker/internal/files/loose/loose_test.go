package loose

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/workload"
)

// control returns a control segment of PostgreSQL 17 that lists these handles with their counts of references.
func control(items ...[2]uint32) []byte {
	const most, each = 8, 40
	b := make([]byte, 16+most*each)
	for i, word := range []uint32{0x9a503d32, uint32(len(items)), most} {
		binary.NativeEndian.PutUint32(b[4*i:], word)
	}
	for i, item := range items {
		binary.NativeEndian.PutUint32(b[16+i*each:], item[0])
		binary.NativeEndian.PutUint32(b[20+i*each:], item[1])
	}
	return b
}

func TestATreeHasTheFilesThatItWritesAndThoseThatPostgreSQLLists(t *testing.T) {
	first := rand.Uint32N(1 << 31)
	name := func(n uint32) string { return fmt.Sprint("/dev/shm/PostgreSQL.", first+n) }
	const mapped, pinned, freed, written, read, closed = 0, 1, 2, 3, 4, 5
	for n := range uint32(closed + 1) {
		if err := os.WriteFile(name(n), control([2]uint32{first + pinned, 2}, [2]uint32{first + freed, 0}), 0o600); err != nil {
			t.Fatal(err)
		}
		defer os.Remove(name(n))
	}
	for n, flag := range map[uint32]int{mapped: os.O_RDWR, written: os.O_WRONLY, read: os.O_RDONLY} {
		f, err := os.OpenFile(name(n), flag, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if n == mapped {
			memory, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			if f.Close(); err != nil {
				t.Fatal(err)
			}
			defer unix.Munmap(memory)
		}
	}
	all := Of(workload.Spec{}, []int{os.Getpid()})
	var paths []string
	for _, f := range all {
		paths = append(paths, f.Path)
	}
	if want := slices.Sorted(slices.Values([]string{name(mapped), name(pinned), name(written)})); !slices.Equal(paths, want) {
		t.Fatalf("it has %q, not %q", paths, want)
	}

	if err := Remove(all); err != nil {
		t.Fatal(err)
	}
	for n := range uint32(closed + 1) {
		if _, there := At(name(n)); there == (n == pinned) { // the others are in use, or not the tree's
			t.Errorf("file %d is there: %v", n, there)
		}
	}
}
