package moves

import (
	"testing"

	"drover/coordinator/record"
	"drover/internal/model/workload"
)

func TestOnlyAVerdictThatWouldStartATreeIsWithheld(t *testing.T) {
	m := record.Migration{ID: "m", Workload: "redis"}
	for _, c := range []struct {
		what string
		tree workload.Status
		want bool
	}{
		{"held", workload.Status{State: workload.HeldState, Migration: "m"}, true},
		{"copying", workload.Status{State: workload.Migrating, Migration: "m"}, true},
		{"abandoned", workload.Status{State: workload.HeldState, Migration: "m", Abandoned: true}, false},
		{"fenced", workload.Status{State: workload.Fenced}, false},
		{"lost", workload.Status{State: workload.Lost, Spec: workload.Spec{Kind: workload.Run}}, false},
		{"a lost service", workload.Status{State: workload.Lost, Spec: workload.Spec{Kind: workload.Adopt}}, true},
	} {
		c.tree.Name = m.Workload
		if got := new(Moves).wouldResume(m, []workload.Status{c.tree}); got != c.want {
			t.Errorf("%s: got %t", c.what, got)
		}
	}
}
