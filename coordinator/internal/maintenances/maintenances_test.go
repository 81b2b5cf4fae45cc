package maintenances

import (
	"testing"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/pki"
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
