package session

import (
	"testing"

	"drover/engine"
	workerapi "drover/worker/api"
)

func TestATargetRefusesAnOlderSourceThatWouldUseSoftDirty(t *testing.T) {
	for _, c := range []struct {
		softDirty, wp bool
		asked         string
		refused       bool
	}{
		{true, false, "", true},
		{true, true, "softdirty", true},
		{true, true, "", false},
		{true, false, "hash", false},
		{false, false, "", false},
		{false, false, "softdirty", false},
	} {
		req := workerapi.OpenRequest{Options: workerapi.MoveOptions{Tracker: c.asked}}
		req.Inventory.Engine = engine.Features{SoftDirty: c.softDirty, WPAsync: c.wp}
		if err := checkTracker(req); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
