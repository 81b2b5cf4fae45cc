package status

import (
	"maps"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/labels"
	workerapi "drover/worker/api"
)

func TestServersRankBelowTheirClients(t *testing.T) {
	type members = map[string]workerapi.Inventory
	a, b := []string{"a"}, []string{"b"}
	for name, c := range map[string]struct {
		members members
		want    map[string]int
	}{
		"a chain":           {members{"a": {}, "b": {After: a}, "c": {Uses: b}}, map[string]int{"a": 1, "b": 2, "c": 3}},
		"a circle":          {members{"a": {Uses: b}, "b": {Uses: a}}, map[string]int{"a": 2, "b": 2}},
		"units count first": {members{"a": {Uses: b, ColdFindings: []workerapi.Finding{{With: "b"}}}, "b": {}}, map[string]int{"a": 1, "b": 2}},
		"no member":         {members{"a": {Uses: b}}, map[string]int{"a": 1}},
	} {
		if got := SetRanks(c.members); !maps.Equal(got, c.want) {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestASetThatWouldComeBackInPartIsAProblem(t *testing.T) {
	kinds := []*api.Protection{nil, {}, {Lease: time.Minute}}
	for _, a := range kinds {
		for _, b := range kinds {
			s := &record.State{Workloads: map[string]record.Workload{}}
			for name, p := range map[string]*api.Protection{"a": a, "b": b} {
				s.Workloads[name] = record.Workload{Name: name, Life: record.Started, Protection: p, Labels: labels.Set{api.SetLabel: "site"}}
			}
			if got := PartlyProtected(indexed(t, s)); (len(got) == 0) != (a == b) {
				t.Errorf("%+v and %+v: %v", a, b, got)
			}
		}
	}
}
