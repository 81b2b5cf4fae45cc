package move

import (
	"errors"
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

func TestWhatIsLentIsPromisedToNobodyElse(t *testing.T) {
	const mib = 1 << 20
	free, broken := int64(reserve+300*mib), error(nil)
	a := newMemoryAccount(memoryConfig{Free: func() (int64, error) { return free, broken }})
	room := func() int64 {
		t.Helper()
		room, err := a.Room()
		if err != nil {
			t.Fatal(err)
		}
		return room.Memory
	}
	grant := func(id string, want int64) {
		t.Helper()
		if got := a.Lend(migration.ID(id), 8*mib, 256*mib); got != want*mib {
			t.Errorf("%s is granted %d MiB, want %d", id, got/mib, want)
		}
	}
	grant("one", 256)
	grant("one", 256) // again, not in addition
	grant("two", 44)
	grant("three", 8)
	if got := a.Lend("small", 8*mib, mib); got != mib {
		t.Errorf("%d bytes are granted for one MiB", got)
	}
	a.Repay("small")
	if got := room(); got != free-308*mib {
		t.Errorf("%d MiB are left of %d", got/mib, free/mib)
	}
	if err := a.Reserve("tree", "", workload.Memory{Distinct: free / 2}); err == nil {
		t.Error("a tree is promised memory that is granted")
	}
	for _, id := range []string{"one", "two", "three"} {
		a.Repay(migration.ID(id))
	}
	if got := room(); got != free {
		t.Errorf("%d MiB are left of %d once all is repaid", got/mib, free/mib)
	}
	broken = errors.New("broken")
	grant("one", 8)
}
