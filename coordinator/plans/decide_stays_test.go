package plans

import (
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

func TestADrainLeavesWhatMayStayOnlyIfItCannotMove(t *testing.T) {
	w := func() *world {
		return newWorld().on("alpha", "a").workload("a", func(w *api.Workload) { w.Spec.Fallback = workload.Stay })
	}
	check(t, []rule{
		{"it can move", draining("a anywhere"), w(), "start a (waiting) to beta"},
		{"it cannot", draining("a anywhere"), w().refuse("a", anywhere, "io_uring"),
			lines("mark 0 a skipped: it cannot move, and stays: it goes down with alpha, and starts when that has booted", "running -> done")},
	})
	got := Rehearse(Drain(api.DrainRequest{Host: "alpha"}), w().refuse("a", anywhere, "io_uring").State)
	if why := got.Items[0].Reasons; reason.Find(why, reason.WorkloadStays).Code == "" {
		t.Errorf("a dry run says %v", why)
	}
}

func TestADryRunPredictsAColdMoveAsSuch(t *testing.T) {
	w := newWorld().on("alpha", "a")
	w.Seen = map[string]Seen{"a": {Target: "beta", Files: 7, Cold: true}}
	got := Rehearse(Drain(api.DrainRequest{Host: "alpha"}), w.State)
	if f := got.Forecast; !got.Items[0].Options.IsCold() || f.Pause != migration.ColdGuess || f.Bytes != 7 {
		t.Errorf("got %+v, %+v", got.Items, f)
	}
}
