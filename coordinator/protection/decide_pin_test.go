package protection

import (
	"slices"
	"testing"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestAServiceStaysPinnedUntilItsPointsAreGone(t *testing.T) {
	now := time.Now()
	for want, kept := range map[Call][]workerapi.KeptPoints{{Drop, "beta", "db"}: {{Workload: "db"}}, {End, "alpha", "db"}: nil} {
		actions := orders(View{
			Now: now, Workloads: map[string]record.Workload{"db": {Name: "db", Owner: "alpha", Life: record.Started, Points: &record.Points{Order: 1, Unwanted: true}}},
			Hosts:  map[string]Host{"alpha": {Name: "alpha", Heard: now}, "beta": {Name: "beta", Heard: now, Points: kept}},
			Status: map[string]workload.Status{"db": {Pinned: true}},
		})
		if !slices.EqualFunc(actions, []Call{want}, func(a Action, c Call) bool { return a.Call == c }) {
			t.Errorf("with the points %v: %+v, want %+v", kept, actions, want)
		}
	}
}
