package moves

import (
	"testing"

	workerapi "drover/worker/api"
)

func TestOnlyAWorkloadThatMovesAloneIsWarnedOfItsLoopbackPort(t *testing.T) {
	loopback := workerapi.Finding{Check: workerapi.CheckClients, Verdict: workerapi.Go, Grade: workerapi.Warning}
	ofHost := loopback
	ofHost.Strands = true
	for members, want := range map[int]int{1: 2, 2: 1} {
		s := &set{members: make([]member, members)}
		if got := (Examination{Findings: s.weigh([]workerapi.Finding{loopback, ofHost})}).notable(); len(got) != want || !got[want-1].Strands {
			t.Errorf("with %d members: %+v", members, got)
		}
	}
}
