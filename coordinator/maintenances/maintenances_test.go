package maintenances

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/model/workload"
)

// operators is a record that has only users.
type operators map[string]api.Operator

func (o operators) Read(f func(*record.State)) { f(&record.State{Operators: o}) }

func TestAFormerAdminsMaintenanceStopsOnlyBeforeFurtherCommands(t *testing.T) {
	ada := pki.Principal{Role: pki.RoleOperator, Name: "ada", Level: pki.LevelAdmin}
	ahead := api.Maintenance{By: ada.String(), Hosts: []api.MaintainedHost{{Step: api.StepWaiting}}}
	for _, c := range []struct {
		what, role string
		m          api.Maintenance
		stops      bool
	}{
		{"an admin's", pki.LevelAdmin, ahead, false},
		{"a former admin's", pki.LevelOperator, ahead, true},
		{"one with no host ahead", pki.LevelOperator, api.Maintenance{By: ada.String()}, false},
	} {
		if why := orphaned(operators{"ada": {Role: c.role}}, c.m); (why.Code != "") != c.stops {
			t.Errorf("%s: %+v", c.what, why)
		}
	}
}

func TestWhichWorkloadsThatHaveStayedAreWaitedFor(t *testing.T) {
	exited := func(end workload.End) workload.Status { return workload.Status{State: workload.Exited, End: &end} }
	for _, c := range []struct {
		status       workload.Status
		lasted       time.Duration
		down, failed bool
	}{
		{workload.Status{State: workload.Running}, steadyFor, false, false},
		{workload.Status{State: workload.Running}, steadyFor / 2, true, false},
		{workload.Status{State: workload.Lost}, time.Hour, true, false},
		{exited(workload.End{Cause: workload.Crashed, Restarting: true}), time.Hour, true, false},
		{exited(workload.End{Cause: workload.Crashed}), 0, true, true},
		{exited(workload.End{Cause: workload.StoppedBy}), 0, false, false},
	} {
		if got, down := downOf(api.Workload{Name: "db", Status: c.status}, c.lasted); down != c.down || got.Failed != c.failed {
			t.Errorf("%+v: down is %t, %+v", c, down, got)
		}
	}
}
