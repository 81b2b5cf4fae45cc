package protection

import (
	"fmt"
	"testing"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/workload"
)

func TestHeldOutputNeverWaitsForAnOrder(t *testing.T) {
	held := web(func(w *record.Workload) {
		w.Protection.HoldOutput, w.Output = true, &record.HeldOutput{Epoch: 3, Order: 9, Since: map[string]uint64{"b": 9}}
	})
	for what, c := range map[string]struct {
		change func(*View)
		want   string
	}{
		"all is well":               {func(*View) {}, ""},
		"the point host is silent":  {host("b", silent(4*time.Second)), "protect[c]"},
		"the point host is too old": {host("b", func(h *Host) { h.TooOld = true }), "protect[c]"},
		"a move was rolled back":    {web(func(w *record.Workload) { w.Output = nil }), "protect[b]"},
		"switched off, and no other host is left": {func(v *View) {
			web(func(w *record.Workload) { w.Protection.HoldOutput, w.Output = false, nil })(v)
			v.Hosts = map[string]Host{"a": v.Hosts["a"]}
			v.Status["web"] = workload.Status{State: workload.Running, OutputHeld: true}
		}, "unprotect[]"},
		"unprotected while worker and leader restarted": {func(v *View) {
			newLeader(v)
			web(func(w *record.Workload) { w.Protection = nil })(v)
			v.Status["web"] = workload.Status{OutputHeld: true}
		}, "unprotect[]"},
	} {
		actions := orders(view(held, told(func(o *Order) { o.Hold = true }), c.change))
		got := ""
		for _, a := range actions {
			got += fmt.Sprint(a.Do, a.Order.Hosts())
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", what, got, c.want)
		}
	}
}
