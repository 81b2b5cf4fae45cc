package transfer

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

// lockedKiB returns how much memory of this process is locked, of that mapped.
func lockedKiB(t *testing.T) int {
	t.Helper()
	b, err := os.ReadFile("/proc/self/smaps_rollup")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		if value, ok := strings.CutPrefix(line, "Locked:"); ok {
			n, err := strconv.Atoi(strings.Fields(value)[0])
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
	}
	t.Fatal("the kernel does not say what is locked")
	return 0
}

func TestAStoresMemoryIsNotSwapped(t *testing.T) {
	before := lockedKiB(t)
	file, shared, err := sharedSlab("slab", 2<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	defer freeSlab(shared)
	private, err := slab[uint64](2 << 17)
	if err != nil {
		t.Fatal(err)
	}
	defer freeSlab(private)
	const written = 1 << 20 // small enough for any user's memory lock limit
	for i := 0; i < written; i += PageSize {
		shared[i], private[i/8] = 1, 1
	}
	if locked := lockedKiB(t) - before; locked < 2*written>>10 || locked > 3*written>>10 {
		t.Errorf("%d KiB are locked of %d that were written", locked, 2*written>>10)
	}
}

func TestPagesThatArePutIntoAStoreAreNotSwapped(t *testing.T) {
	s, err := NewStore(MaxRun, Room{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.swaps = true
	before := lockedKiB(t)
	if err := s.put(1, make([]Digest, MaxRun), make([]byte, MaxRun*PageSize)); err != nil {
		t.Fatal(err)
	}
	if locked := lockedKiB(t) - before; locked < MaxRun*PageSize>>11 {
		t.Errorf("%d KiB are locked of %d that were put", locked, MaxRun*PageSize>>10)
	}
}
