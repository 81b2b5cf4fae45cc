package maintenances

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

func TestARestartBeginsOnlyWhileTheMaintenanceMayWork(t *testing.T) {
	noon := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		state       api.PlanState
		window      string
		step        api.StaleStep
		waits, does string
	}{
		{api.PlanRunning, "", api.StaleWaiting, "", "begins"},
		{api.PlanRunning, "02:00-03:00 UTC", api.StaleWaiting, reason.WaitsToStart, ""},
		{api.PlanPaused, "", api.StaleWaiting, reason.PlanPaused, ""},
		{api.PlanCancelled, "", api.StaleWaiting, "", "ends"},
		{api.PlanCancelled, "", api.StaleRestarting, reason.WaitsForRestart, "restarts"},
		{api.PlanRunning, "", api.StaleRestarted, "", "ends"},
	} {
		m := api.Maintenance{
			Spec: api.MaintenanceSpec{Window: c.window, RestartStale: true}, State: c.state,
			Stale: &api.Staleness{Workloads: []api.StaleWorkload{{Name: "db", Step: c.step}}},
		}
		free := Restarts{Hindrance: func(string) reason.Reason { return reason.Reason{} }}
		d, restart := finish(m, Facts{Now: noon}, free, Decision{Step: &record.MaintenanceStep{Ended: true}})
		var waits, does string
		for _, why := range d.Waits {
			waits += why.Code
		}
		switch {
		case restart != nil:
			does = "restarts"
		case d.Step != nil && d.Step.Ended:
			does = "ends"
		case d.Step != nil && d.Step.Restart.Step == api.StaleRestarting:
			does = "begins"
		}
		if waits != c.waits || does != c.does {
			t.Errorf("%+v: it waits for %q, and does %q", c, waits, does)
		}
	}
}
