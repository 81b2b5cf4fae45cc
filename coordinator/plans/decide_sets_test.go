package plans

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/labels"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestADrainStartsASetOnceAndPredictsOneHostForIt(t *testing.T) {
	s := State{Now: time.Now()}
	for _, name := range []string{"a", "b", "c"} {
		s.Hosts = append(s.Hosts, api.Host{
			Name: name, State: "up", Cordoned: name == "a", LastSeen: s.Now,
			Facts: workerapi.HostFacts{MemoryTotal: 8 << 30, MemoryFree: 6 << 30, CPUs: 4},
		})
	}
	for _, name := range []string{"web", "shop", "cache"} {
		s.Workloads = append(s.Workloads, api.Workload{
			Name: name, Owner: "a", Labels: labels.Set{api.SetLabel: "web"}, Status: workload.Status{State: workload.Running, RSS: 1 << 20},
		})
	}
	spec := Drain(api.DrainRequest{Host: "a"})
	items := Rehearse(spec, s).Items
	for _, item := range items {
		if item.From != "a" || item.To != items[0].To {
			t.Errorf("%s would go to %q, and %s to %q: %s", item.Workload, item.To, items[0].Workload, items[0].To, item.Reason)
		}
	}
	starts, waits := 0, 0
	for _, a := range Next(api.Plan{Spec: withDefaults(spec), State: api.PlanRunning, Started: s.Now}, s) {
		if _, is := a.(Start); is {
			starts++
		} else if w, is := a.(Wait); is && w.Why.Code == reason.WaitsForSet {
			waits++
		}
	}
	if starts != 1 || waits != 2 {
		t.Errorf("the drain starts %d moves and %d wait for them, want one that takes two along", starts, waits)
	}
}
