package move

import (
	"testing"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

func TestALeanReservationGrowsOnlyIntoWhatIsFree(t *testing.T) {
	tree := workload.Memory{Distinct: 1 << 30}
	free := func() (int64, error) { return workload.LeanNeed(tree) + 100, nil }
	for _, cfg := range []memoryConfig{{Free: free, Limit: 1 << 40}, {Free: free, Stores: Stores{Memory: 1 << 20}}} {
		if newMemoryAccount(cfg).ReserveLean("m", "", tree) {
			t.Errorf("it passes over the limits of %+v", cfg)
		}
	}
	a := newMemoryAccount(memoryConfig{Free: free})
	if a.Reserve("m", "", tree) == nil || !a.ReserveLean("m", "", tree) || a.ReserveLean("other", "", tree) {
		t.Fatal("there is room for one lean reservation, and for nothing else")
	}
	if err := a.Widen("m", 100); err != nil {
		t.Error(err)
	}
	if err := a.Widen("m", 1); errs.KindOf(err) != errs.Refused {
		t.Errorf("beyond what is free: %v", err)
	}
	if a.Release("m"); a.Widen("m", 1) == nil || a.Reserved() != 0 {
		t.Errorf("%d bytes are promised after the end", a.Reserved())
	}
}
