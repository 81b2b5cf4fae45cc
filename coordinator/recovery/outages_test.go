package recovery

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

func TestAMaintenanceCausesNoFailover(t *testing.T) {
	at := time.Unix(1e9, 0)
	runs := record.Workload{Owner: "a", Life: record.Started, Protection: &api.Protection{}}
	lost := record.Workload{Owner: "a", Life: record.Lost, Protection: &api.Protection{}, End: &workload.End{Restarting: true}}
	held := lost
	held.Protection = &api.Protection{HoldOutput: true}
	cordoned := record.Host{Cordoned: true, CordonAt: at.Add(-time.Hour)}
	for _, c := range []struct {
		what string
		step api.HostStep
		why  string
		host record.Host
		w    record.Workload
		want bool
	}{
		{"its host dies before its turn", api.StepWaiting, "", cordoned, runs, false},
		{"its host dies in the drain", api.StepDraining, "", cordoned, runs, false},
		{"the command runs", api.StepRunning, "", cordoned, runs, true},
		{"its host reboots", api.StepRebooting, "", cordoned, lost, true},
		{"only a recovery can start it", api.StepChecking, "", cordoned, held, false},
		{"its host is about to start it", api.StepBack, "", record.Host{}, lost, true},
		{"its host dies after that", api.StepBack, "", record.Host{}, runs, false},
		{"its host is late", api.StepFailed, reason.HostNotBack, cordoned, runs, true},
		{"the maintenance has gone on without that", api.StepSkipped, reason.HostNotBack, cordoned, lost, true},
		{"somebody has uncordoned it", api.StepFailed, reason.HostNotBack, record.Host{}, lost, false},
		{"and has cordoned it again later", api.StepFailed, reason.HostNotBack, record.Host{Cordoned: true, CordonAt: at.Add(time.Hour)}, runs, false},
		{"its host dies after a command that failed", api.StepFailed, reason.CommandFailed, cordoned, runs, false},
	} {
		m := api.Maintenance{
			Spec: api.MaintenanceSpec{Name: "m"}, Hosts: []api.MaintainedHost{{Name: "a", Step: c.step, Since: at, Why: reason.Reason{Code: c.why}}},
		}
		if c.why != "" {
			m.Ended = at
		}
		s := &record.State{Hosts: map[string]record.Host{"a": c.host}, Maintenances: []api.Maintenance{m}}
		if got := Outages(s)["a"].Spares(c.w); got != c.want {
			t.Errorf("%s: it is spared: %t", c.what, got)
		}
	}
}

func TestSteeringAMaintenanceCausesNoFailover(t *testing.T) {
	skipped := reason.Reason{Code: reason.HostSkipped}
	for what, c := range map[string]struct {
		host api.MaintainedHost
		want bool
	}{
		"a late host is to be tried again":   {api.MaintainedHost{Step: api.StepWaiting, Ran: true}, true},
		"it is cancelled before the reboot":  {api.MaintainedHost{Step: api.StepSkipped, Why: skipped, Order: "o", Ran: true}, true},
		"it is cancelled before the command": {api.MaintainedHost{Step: api.StepSkipped, Why: skipped}, false},
	} {
		c.host.Name = "a"
		m := api.Maintenance{Spec: api.MaintenanceSpec{Name: "m"}, Hosts: []api.MaintainedHost{c.host}}
		s := &record.State{Hosts: map[string]record.Host{"a": {Cordoned: true}}, Maintenances: []api.Maintenance{m}}
		if got := Outages(s)["a"].Spares(record.Workload{Protection: &api.Protection{}}); got != c.want {
			t.Errorf("%s: its services are spared: %t", what, got)
		}
	}
}
