package health

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestHealthNamesTheOldestOffsiteCopyAndWaitsForTheHostsOfANewLeader(t *testing.T) {
	now, state := time.Now(), record.New()
	newest := map[string]time.Time{"a": now, "b": now.Add(-time.Hour), "c": now.Add(-time.Minute)}
	for name := range newest {
		state.Workloads[name] = record.Workload{Name: name}
	}
	for partial, problems := range map[bool]int{false: 3, true: 0} {
		f := &Fleet{Partial: partial, totals: api.Totals{Workloads: map[workload.State]int{}}}
		f.addWorkloads(Source{Now: now, Record: state, Workload: func(w record.Workload) api.Workload {
			return api.Workload{Name: w.Name, Offsite: &workerapi.OffsiteStatus{Newest: newest[w.Name]}, Reasons: []reason.Reason{{Code: reason.OffsiteLate}}}
		}})
		if *f.offsite != (api.OffsiteHealth{Workloads: 3, Oldest: "b", Newest: newest["b"]}) || len(f.Problems) != problems {
			t.Errorf("with partial %v: %+v, and %v", partial, f.offsite, f.Problems)
		}
	}
}
