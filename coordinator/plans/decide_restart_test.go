package plans

import (
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

func TestAPlanWaitsForAWorkloadThatIsBeingRestarted(t *testing.T) {
	for _, c := range []struct {
		what        string
		plan        api.Plan
		restarting  bool
		state, code string
	}{
		{"a drain waits", draining("db beta"), true, waiting, reason.WaitsForRestart},
		{"a plan waits", running("db beta"), true, waiting, reason.WaitsForRestart},
		{"a drain skips one that stays down", draining("db beta"), false, skipped, reason.WorkloadExited},
		{"a plan fails at it", running("db beta"), false, failed, reason.WorkloadExited},
	} {
		w := newWorld().on("alpha", "db").workload("db", func(w *api.Workload) {
			w.Status.State, w.Status.End = workload.Exited, &workload.End{Cause: workload.Crashed, At: noon, Restarting: c.restarting}
		})
		actions := Next(c.plan, w.State)
		marked := slices.ContainsFunc(actions, func(a Action) bool {
			m, ok := a.(Mark)
			return ok && m.Item.State == c.state && len(m.Item.Reasons) == 1 && m.Item.Reasons[0].Code == c.code
		})
		goesOn := slices.ContainsFunc(actions, func(a Action) bool {
			_, starts := a.(Start)
			_, ends := a.(SetState)
			return starts || ends && c.restarting
		})
		if !marked || goesOn {
			t.Errorf("%s:\n%s", c.what, said(actions))
		}
	}
}

func TestADrainMovesAWorkloadOnceItRunsAgain(t *testing.T) {
	waited := with(draining("db beta"), func(p *api.Plan) { p.Items[0].Reason = "it crashed, and is being started again" })
	check(t, []rule{{"its next tree runs", waited, newWorld().on("alpha", "db"), "start db (waiting) to beta"}})
}
