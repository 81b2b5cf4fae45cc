package health

import (
	"fmt"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// withShop returns a fleet in which w1 and w2 are the set shop, and have moved to alpha with a warning about w2.
func withShop(second workload.Status) Source {
	s := source(map[string]string{"w2": reason.PointsLate})
	for name, other := range map[string]migration.ID{"w1": "w2", "w2": "w1"} {
		s.Record.Workloads[name] = record.Workload{Name: name, Owner: "alpha", Labels: map[string]string{api.SetLabel: "shop"}}
		s.Record.Migrations[migration.ID(name)] = record.Migration{
			ID: migration.ID(name), Workload: name, Target: "alpha", Phase: migration.Done, With: []migration.ID{other},
			Transitions: []api.Transition{{Time: noon.Add(-time.Hour)}},
			Findings:    []workerapi.Finding{{Grade: workerapi.Warning, Detail: map[string]string{"w1": "w2: differs", "w2": "differs"}[name]}},
		}
	}
	plain := s.Workload
	s.Workload = func(w record.Workload) api.Workload {
		out := plain(w)
		if out.Labels, out.Status = w.Labels, (workload.Status{State: workload.Running, RSS: 1}); w.Name == "w2" {
			out.Status = second
		}
		return out
	}
	return s
}

func TestASetAndItsMoveAreOneRowEach(t *testing.T) {
	for want, second := range map[string]workload.Status{
		"running 3": {State: workload.Running, RSS: 2},
		"mixed 1":   {State: workload.Exited},
		"running 1": {State: workload.Exited, Project: &workload.Project{Done: true}},
	} {
		f := newFleet(withShop(second))
		for _, match := range []string{"shop", "w1", "w2"} {
			o := f.Overview(api.ClusterStatus{}, nil, api.OverviewQuery{Sets: true, Match: match})
			if len(o.Workloads) != 1 || len(o.Moves) != 1 || fmt.Sprint(o.Moves[0].Members) != "[w1 w2]" ||
				fmt.Sprintf("%s %d", o.Workloads[0].State, o.Workloads[0].Memory) != want {
				t.Errorf("want %s for %s: %+v, %+v", want, match, o.Workloads, o.Moves)
			}
		}
		if o := f.Overview(api.ClusterStatus{}, nil, api.OverviewQuery{}); len(o.Workloads) != 5 || len(o.Moves) != 2 {
			t.Errorf("unasked: %+v", o.Matched)
		}
	}
}

func TestTheWarningsOfAMoveLastWhileTheWorkloadIsOnThatHost(t *testing.T) {
	s, q := withShop(workload.Status{}), api.OverviewQuery{About: api.Subject{Kind: api.KindSet, Name: "shop"}}
	if d := newFleet(s).Overview(api.ClusterStatus{}, nil, q).Details; len(d.Members) != 2 || len(d.Problems) != 1 || len(d.Warnings) != 1 || d.Warnings[0].Workload != "w2" {
		t.Errorf("%+v", d)
	}
	w := s.Record.Workloads["w2"]
	w.Owner = "beta"
	s.Record.Workloads["w2"] = w
	if d := newFleet(s).Overview(api.ClusterStatus{}, nil, q).Details; len(d.Warnings) != 0 {
		t.Errorf("after a recovery: %+v", d)
	}
}
