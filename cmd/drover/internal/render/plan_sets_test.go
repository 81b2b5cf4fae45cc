package render

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

func TestASetIsOneMoveOfAPlanUnlessAMemberFaresOtherwise(t *testing.T) {
	for state, want := range map[string]string{
		"moved":   "set/site alpha beta moved db-1 900ms job alpha beta moved job-1 -",
		"waiting": "set/site alpha beta moving web-1",
		"failed":  "web alpha beta moved web-1 200ms db alpha beta failed",
	} {
		v := FollowedPlan{
			Sets:  map[string]string{"web": "site", "db": "site"},
			Moves: map[migration.ID]api.Migration{"web-1": {Blackout: 200 * time.Millisecond}, "db-1": {Blackout: 900 * time.Millisecond}},
		}
		for _, name := range []string{"web", "db", "job"} {
			v.Items = append(v.Items, api.PlanResult{PlanItem: api.PlanItem{Workload: name, To: "beta"}, From: "alpha", State: "moved", Migration: migration.ID(name + "-1")})
		}
		v.Items[1].State = state
		if got := strings.Join(strings.Fields(Text(v)), " "); !strings.Contains(got, want) {
			t.Errorf("with db %s: %s", state, got)
		}
	}
}

func TestProgressThatHasNotChangedIsSeldomRepeated(t *testing.T) {
	var out strings.Builder
	p := &TextPrinter{Out: &out}
	for _, ago := range []time.Duration{0, quiet, repeatAfter} {
		p.last = time.Now().Add(-ago)
		p.Update(PlanProgress{State: api.PlanRunning})
	}
	if strings.Count(out.String(), "\n") != 2 {
		t.Errorf("it prints %q", &out)
	}
}

func TestAReasonAndItsAdviceArePrintedOnce(t *testing.T) {
	long := reason.Reason{Code: reason.NoHostFits, Text: strings.Repeat("a ring; ", 20), Command: "mend it"}
	held := reason.Reason{Code: reason.StaysWithOthers, Text: "it stays", Command: "split them"}
	var drain Drain
	waves := Waves{Forecast: &api.MaintenanceForecast{}}
	for i, why := range []reason.Reason{long, held, held, long} {
		item := api.PlanItem{Workload: string(rune('a' + i))}
		drain.Items = append(drain.Items, api.PlanResult{PlanItem: item, Reason: why.Text, Reasons: []reason.Reason{why}})
		if i < 3 {
			waves.Forecast.Moves = append(waves.Forecast.Moves, api.MaintenanceMove{Workload: item.Workload, Way: api.WayNone, Why: why})
		}
	}
	for _, view := range []View{drain, waves} {
		var text strings.Builder
		view.WriteText(&text)
		if got := text.String(); strings.Count(got, "a ring") != 20 || strings.Count(got, "mend it") != 1 || strings.Count(got, "split them") != 1 {
			t.Errorf("it says:\n%s", got)
		}
	}
}
