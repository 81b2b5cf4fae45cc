package doctor

import (
	"os"
	"slices"
	"testing"

	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

func TestAHugeReservationIsRefusedOnlyWithAFilter(t *testing.T) {
	huge := int64(os.Getpagesize()) << 31
	for r, refused := range map[reservation]bool{{bytes: huge, filters: 1}: true, {bytes: huge}: false, {bytes: huge / 8, filters: 1}: false} {
		f := &check.Findings{}
		if checkLargestReservation(f, []reservation{r}, 16<<30); len(f.List) > 0 != refused {
			t.Errorf("%+v: %+v", r, f.List)
		}
	}
}

func TestAnOldKernelPaysForReservedAddressSpace(t *testing.T) {
	for bytes, want := range map[int64][]bool{16 << 30: nil, 1 << 40: {false}, 8 << 40: {true}} {
		f := &check.Findings{}
		checkWalkedReservations(f, []reservation{{bytes: bytes}}, 8<<30)
		var refused []bool
		for _, one := range f.List {
			refused = append(refused, one.Verdict == workerapi.NoGo)
		}
		if !slices.Equal(refused, want) {
			t.Errorf("%d GiB: %+v", bytes>>30, f.List)
		}
	}
}
