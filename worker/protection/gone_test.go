package protection

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	workerapi "drover/worker/api"
)

func TestAWorkloadThatIsGoneWaitsNoLongerForTheOthersOfItsPoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var removed atomic.Bool
		g := NewGuard(GuardConfig{Log: slog.New(slog.DiscardHandler), Gone: func(string) bool { return removed.Load() }})
		defer g.Close()
		if err := g.Protect("web", workerapi.Protection{Every: time.Second, To: make([]workerapi.PointHost, 1), With: []string{"store"}}); err != nil {
			t.Fatal(err)
		}
		for _, gone := range []bool{false, true} {
			removed.Store(gone)
			if time.Sleep(time.Minute); (g.Status("web") == nil) != gone { //nolint:forbidigo // a bubble's time
				t.Errorf("removed: %t, and its order is %+v", gone, g.Status("web"))
			}
		}
	})
}
