package render

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
)

func TestADrillNamesAPointThatWasLate(t *testing.T) {
	for _, c := range []struct {
		age   time.Duration
		asked time.Time
		late  bool
	}{{9 * time.Second, time.Time{}, false}, {11 * time.Second, time.Time{}, true}, {time.Hour, time.Now(), false}} {
		r := api.DrillResult{State: api.DrillPassed, Promised: 5 * time.Second}
		r.Age = c.age
		var said strings.Builder
		Drill{Asked: c.asked, Results: []api.DrillResult{r}}.WriteText(&said)
		if strings.Contains(said.String(), "was late") != c.late {
			t.Errorf("%+v:\n%s", c, &said)
		}
	}
}

func TestASummaryGoesByEachWorkloadsLatestDrill(t *testing.T) {
	result := func(name string, state api.DrillState, age time.Duration) (r api.DrillResult) {
		r.Workload, r.State, r.Age = name, state, age
		return r
	}
	now := time.Now()
	s := Summarize(
		api.Drill{Began: now.Add(-time.Hour), Results: []api.DrillResult{result("db", api.DrillFailed, time.Hour), result("web", api.DrillPassed, time.Hour)}},
		api.Drill{Began: now, Results: []api.DrillResult{result("db", api.DrillPassed, 4*time.Second), result("web", api.DrillFailed, 0)}},
	)
	text := s.Verdict + strings.Join(s.Facts, " ")
	for _, words := range []string{"1 of 2 services", "did not work for web", "at most " + Span(4*time.Second), "answers of db"} {
		if !strings.Contains(text, words) {
			t.Errorf("it does not say %q: %s", words, text)
		}
	}
	if first := s.Latest[0]; s.Passed || first.Workload != "web" || first.Passes != 1 || first.Tries != 2 {
		t.Errorf("it begins with %+v", first)
	}
}
