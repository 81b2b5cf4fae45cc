package protection

import (
	"testing"
	"time"

	"drover/coordinator/record"
	workerapi "drover/worker/api"
)

func TestAMoveToTheOnlyPointHostNeedsADeputy(t *testing.T) {
	twoHosts := func(v *View) { delete(v.Hosts, "c"); delete(v.Hosts, "d") }
	hasPoint := func(h *Host) { h.Points = points("web", 3, time.Hour) }
	twoCopies := func(v *View) {
		told := v.Told["web"]
		told.To = append(told.To, workerapi.Peer{Host: "d"})
		v.Told["web"] = told
	}
	for why, c := range map[string]struct {
		view         View
		target, want string
	}{
		"it moves elsewhere":             {view(), "c", ""},
		"it moves to its point host":     {view(), "b", "c"},
		"only its source is left":        {view(twoHosts), "b", "a"},
		"its source is drained":          {view(twoHosts, host("a", func(h *Host) { h.Cordoned = true })), "b", ""},
		"a second point host has a copy": {view(twoCopies, host("d", hasPoint)), "b", ""},
		"a former host has an old point": {view(host("d", hasPoint)), "b", "d"},
		"it is not protected":            {view(web(func(w *record.Workload) { w.Protection = nil })), "b", ""},
	} {
		if got := c.view.Deputy("web", c.target); got != c.want || c.view.Workloads["web"].Owner != "a" {
			t.Errorf("%s: the deputy is %q, not %q", why, got, c.want)
		}
	}
}
