package maintenances

import (
	"testing"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

func TestAKilledCommandCountsOnlyAfterAnOrderlyRebootWithWholePackages(t *testing.T) {
	const killed = workerapi.CommandKilled
	for _, c := range []struct {
		state           workerapi.CommandState
		noReboot, fails bool
	}{
		{state: workerapi.CommandState{Phase: workerapi.CommandExited}},
		{state: workerapi.CommandState{Phase: killed, Shutdown: true}},
		{state: workerapi.CommandState{Phase: killed}, fails: true},
		{state: workerapi.CommandState{Phase: killed, Shutdown: true, HalfInstalled: true}, fails: true},
		{state: workerapi.CommandState{Phase: killed, Shutdown: true}, noReboot: true, fails: true},
	} {
		why := commandFailure(api.MaintenanceSpec{NoReboot: c.noReboot}, api.MaintainedHost{Name: "alpha", Command: c.state})
		if (why != "") != c.fails {
			t.Errorf("%+v: %q", c, why)
		}
	}
}
