package moves

import (
	"testing"

	"drover/engine"
	workerapi "drover/worker/api"
)

func TestAnOlderSourceIsNeverLeftToChooseSoftDirty(t *testing.T) {
	for _, c := range []struct {
		softDirty, wp bool
		asked, want   string
	}{
		{true, false, "", "hash"},
		{true, false, "softdirty", "hash"},
		{true, false, "wp", "wp"},
		{true, true, "", "wp"},
		{true, true, "softdirty", "wp"},
		{true, true, "hash", "hash"},
		{false, true, "", ""},
		{false, false, "softdirty", "softdirty"},
	} {
		exam := Examination{Inventory: workerapi.Inventory{Engine: engine.Features{Engine: "criu", SoftDirty: c.softDirty, WPAsync: c.wp}}}
		if got := exam.options(workerapi.MoveOptions{Tracker: c.asked}).Tracker; got != c.want {
			t.Errorf("%+v: the source is told %q", c, got)
		}
	}
}
