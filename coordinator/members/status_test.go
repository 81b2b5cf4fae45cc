package members

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/internal/model/reason"
)

var noon = time.Date(2026, 3, 7, 12, 0, 0, 0, time.UTC)

func codes(why []reason.Reason) (all []string) {
	for _, r := range why {
		all = append(all, r.Code)
	}
	return all
}

func TestTheCoordinatorsSayWhatIsWrongWithThem(t *testing.T) {
	up := func(name string, reads int) api.CoordinatorState {
		return api.CoordinatorState{Name: name, Healthy: true, Reads: reads}
	}
	down := api.CoordinatorState{Name: "c3"}
	waiting := []api.ClusterKey{{Signs: true}, {Since: noon, Waiting: []string{"host alpha"}}}
	for _, c := range []struct {
		what string
		is   api.ClusterStatus
		want []string
	}{
		{"all is well", api.ClusterStatus{Leader: "c1", Coordinators: []api.CoordinatorState{up("c1", 2), up("c2", 2)}}, nil},
		{"one is silent", api.ClusterStatus{Leader: "c1", Coordinators: []api.CoordinatorState{up("c1", 2), up("c2", 2), down}}, []string{reason.CoordinatorSilent}},
		{"nobody leads yet", api.ClusterStatus{Coordinators: []api.CoordinatorState{up("c1", 2), up("c2", 2)}}, []string{reason.WaitsForLeader}},
		{"nobody can lead", api.ClusterStatus{Coordinators: []api.CoordinatorState{up("c1", 2), down}}, []string{reason.CoordinatorSilent, reason.NoMajority}},
		{"a new key waits", api.ClusterStatus{Leader: "c1", Coordinators: []api.CoordinatorState{up("c1", 2)}, Keys: waiting}, []string{reason.WaitsForMembers}},
	} {
		if diff := cmp.Diff(c.want, codes(clusterReasons(c.is))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.what, diff)
		}
	}
}
