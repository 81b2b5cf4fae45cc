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
