package record

import (
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

func TestASetsWarningsAreGivenOnceEachForItsOwnWorkload(t *testing.T) {
	warnings := func(details ...string) (all []workerapi.Finding) {
		for _, detail := range details {
			all = append(all, workerapi.Finding{Grade: workerapi.Warning, Detail: detail})
		}
		return all
	}
	s := &State{Migrations: map[migration.ID]Migration{
		"a": {Workload: "app", With: []migration.ID{"d"}, Findings: warnings("/common", "db: /common", "db: /db")},
		"d": {Workload: "db", With: []migration.ID{"a"}, Findings: warnings("/common", "/db")},
	}}
	for _, items := range [][]api.PlanResult{{{}, {Migration: "a"}}, {{Migration: "d"}, {Migration: "a"}}} { // db's is marked later
		p := api.Plan{Items: items}
		s.Plans = map[string]api.Plan{"m-drain-1": p, "m-drain-2": p}
		for _, all := range [][]api.Warning{s.PlanWarnings(p), s.MaintenanceWarnings(api.Maintenance{Spec: api.MaintenanceSpec{Name: "m"}})} {
			var got []string
			for _, w := range all {
				got = append(got, w.Workload+" "+w.Detail)
			}
			if !slices.Equal(got, []string{"app /common", "db /db"}) {
				t.Errorf("with %+v the warnings are %q", items, got)
			}
		}
	}
}

func TestAMaintenanceNamesAMoveThatASecondTryHides(t *testing.T) {
	s := &State{
		Plans: map[string]api.Plan{"m-drain-1": {Spec: api.PlanSpec{Name: "m-drain-1"}, Items: []api.PlanResult{{Migration: "second"}}}},
		Migrations: map[migration.ID]Migration{
			"first":   {Workload: "db", Plan: "m-drain-1", Phase: migration.RolledBack, Reason: "the restore failed"},
			"second":  {Workload: "db", Plan: "m-drain-1", Phase: migration.Done},
			"another": {Workload: "db", Plan: "drain-alpha", Phase: migration.RolledBack},
		},
	}
	all := s.MaintenanceWarnings(api.Maintenance{Spec: api.MaintenanceSpec{Name: "m"}})
	if len(all) != 1 || all[0].Detail != "it was rolled back: the restore failed" || all[0].Mend != "drover show first" {
		t.Errorf("it warns of %+v", all)
	}
}
