package attached

import (
	"slices"
	"testing"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/records"
)

func TestALocalJobFollowsOrHasFollowedItsWorkload(t *testing.T) {
	here := records.Record{Spec: workload.Spec{Name: "here"}, State: workload.Exited}
	gone := records.Record{Spec: workload.Spec{Name: "gone"}, State: records.Gone}
	recovered := records.Record{Spec: workload.Spec{Name: "recovered"}, State: workload.Lost, Outlived: true}
	for _, c := range []struct {
		owners   []records.Record
		fate     workerapi.Fate
		services []string
	}{
		{nil, workerapi.Unclaimed, nil},
		{[]records.Record{gone, here}, workerapi.Follows, []string{"here"}},
		{[]records.Record{gone, recovered}, workerapi.Outdated, []string{"gone", "recovered"}},
	} {
		if got := claimed(workerapi.LocalItem{}, c.owners); got.Fate != c.fate || !slices.Equal(got.Services, c.services) {
			t.Errorf("got %+v, want %s of %q", got, c.fate, c.services)
		}
	}
}
