package status

import (
	"bytes"
	"testing"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

// indexed returns a record that a test has filled in as a coordinator would load it, with its sets.
func indexed(t *testing.T, s *record.State) *record.State {
	t.Helper()
	var stored bytes.Buffer
	if err := s.Save(&stored); err != nil {
		t.Fatal(err)
	}
	loaded, err := record.Load(&stored)
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

func TestASetIsAProblemWhileOnlySomeMembersAreProtected(t *testing.T) {
	for protected, want := range []int{0, 1, 0} {
		s := &record.State{Workloads: map[string]record.Workload{}}
		for i, name := range []string{"db", "web"} {
			w := record.Workload{Name: name, Life: record.Started, Labels: map[string]string{api.SetLabel: "site"}}
			if i < protected {
				w.Protection = &api.Protection{}
			}
			s.Workloads[name] = w
		}
		if got := PartlyProtected(indexed(t, s)); len(got) != want || want > 0 && got[0].Code != reason.SetUnprotected {
			t.Errorf("with %d of 2 protected: %+v", protected, got)
		}
	}
}
