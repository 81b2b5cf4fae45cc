package record

import (
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/labels"
)

func TestTiedWorkloadsJoinOneSet(t *testing.T) {
	s := New()
	s.put(Workload{Name: "far", Owner: "beta", Life: Started})
	for name, set := range map[string]string{"app": "", "db": "", "web": "site", "proxy": "site", "queue": "jobs", "runner": "jobs"} {
		w := Workload{Name: name, Owner: "alpha", Life: Started}
		if set != "" {
			w.Labels = labels.Set{api.SetLabel: set}
		}
		s.put(w)
	}
	for _, c := range []struct {
		name, other, set string
		labelled         []string
	}{
		{"app", "db", "app", []string{"app", "db"}},
		{"app", "web", "site", []string{"app"}},
		{"web", "queue", "site", []string{"queue", "runner"}},
		{"web", "proxy", "site", nil},
		{"app", "far", "", nil},
		{"app", "removed", "", nil},
	} {
		if l := s.Joining(c.name, []string{c.other}); l.Set[api.SetLabel] != c.set || !slices.Equal(l.Workloads, c.labelled) {
			t.Errorf("%s with %s: %+v", c.name, c.other, l)
		}
	}
}
