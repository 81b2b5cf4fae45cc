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
		{"one is of the first release", api.ClusterStatus{Leader: "c1", Coordinators: []api.CoordinatorState{up("c1", 2), up("c2", 0)}}, []string{reason.OlderRelease}},
		{"a new key waits", api.ClusterStatus{Leader: "c1", Coordinators: []api.CoordinatorState{up("c1", 2)}, Keys: waiting}, []string{reason.WaitsForMembers}},
	} {
		if diff := cmp.Diff(c.want, codes(clusterReasons(c.is))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.what, diff)
		}
	}
}

func TestTheFormatRisesToWhatAllCoordinatorsRead(t *testing.T) {
	up := func(reads int) api.CoordinatorState {
		return api.CoordinatorState{Name: "c", Healthy: true, Reads: reads}
	}
	for _, c := range []struct {
		members []api.CoordinatorState
		want    int
		older   int
	}{
		{[]api.CoordinatorState{up(2), up(2)}, 2, 0},
		{[]api.CoordinatorState{up(2), up(0)}, 1, 1},
		{[]api.CoordinatorState{up(2), up(3)}, 2, 1},
		{[]api.CoordinatorState{up(2), {Name: "c"}}, 0, 0},
	} {
		if got, older := commonFormat(c.members); got != c.want || len(older) != c.older {
			t.Errorf("%+v: format %d, older %q", c.members, got, older)
		}
	}
}
