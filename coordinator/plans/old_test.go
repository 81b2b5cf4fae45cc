package plans

import (
	"fmt"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
)

func TestEndedPlansGoByAgeAndNumber(t *testing.T) {
	s, now := record.New(), time.Now()
	add := func(name string, state api.PlanState, age time.Duration) {
		s.Plans[name] = api.Plan{Spec: api.PlanSpec{Name: name}, State: state, Ended: now.Add(-age)}
	}
	add("old", api.PlanFailed, 2*plansAtMost)
	add("weekly", api.PlanScheduled, 2*plansAtMost)
	add("needed", api.PlanDone, 2*plansAtMost)
	add("yesterday", api.PlanDone, 24*time.Hour)
	s.Maintenances = []api.Maintenance{{Plan: "needed"}}
	if got := fmt.Sprint(oldPlans(s, now)); got != "[old]" {
		t.Errorf("of a few: %s", got)
	}
	for i := range 2 * maxEndedPlans {
		add(fmt.Sprint(i), api.PlanDone, time.Minute)
	}
	if got := fmt.Sprint(oldPlans(s, now)); got != "[yesterday old]" {
		t.Errorf("of many: %s", got)
	}
}
