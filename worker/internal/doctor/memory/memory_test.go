package memory

import (
	"os"
	"testing"

	"drover/worker/internal/doctor/base"
)

func TestAHugeReservationIsRefusedOnlyWithAFilter(t *testing.T) {
	huge := int64(os.Getpagesize()) << 31
	for r, refused := range map[reservation]bool{{bytes: huge, filters: 1}: true, {bytes: huge}: false, {bytes: huge / 8, filters: 1}: false} {
		f := &base.Findings{}
		if checkLargestReservation(f, []reservation{r}, 16<<30); len(f.List) > 0 != refused {
			t.Errorf("%+v: %+v", r, f.List)
		}
	}
}
