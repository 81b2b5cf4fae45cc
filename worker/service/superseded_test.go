package service

import (
	"strings"
	"testing"

	"drover/internal/model/workload"
)

// TestATreeThatLivesElsewhereByNowStandsStillUntilItsWorkloadIsGivenBack: its host was taken for dead, and its network was cut.
func TestATreeThatLivesElsewhereByNowStandsStillUntilItsWorkloadIsGivenBack(t *testing.T) {
	bed, sites := newSites(t, "alpha", "beta")
	alpha, beta := sites[0], sites[1]
	before := snapshotOf(t, bed)
	spec := sleeper("w")
	spec.Address = "10.77.0.50/24"
	group := alpha.do(step{Do: "start", Spec: spec, Epoch: 2}).Status.Cgroup
	is := func(what string, state workload.State, frozen bool) {
		t.Helper()
		if s := alpha.do(step{Do: "get", Name: "w"}).Status; s.State != state {
			t.Errorf("%s it is %s", what, s.State)
		}
		if got := strings.Contains(alpha.sh("cat "+group+"/cgroup.events"), "frozen 1"); got != frozen {
			t.Errorf("%s: that it is frozen is %v", what, got)
		}
		heard := beta.sh("ping -c 1 -W 1 10.77.0.50 >/dev/null && echo heard || true")
		if got := strings.Contains(heard, "heard"); got == frozen {
			t.Errorf("%s: that its address answers is %v", what, got)
		}
	}
	alpha.do(step{Do: "superseded", Name: "w", Epoch: 2})
	is("at its own epoch", workload.Running, false)
	const home = "/var/lib/drover/workloads/w"
	alpha.sh("mount -n --bind -o ro " + home + " " + home)
	if s := alpha.do(step{Do: "superseded", Name: "w", Epoch: 3}).Status; s.State != workload.Fenced || s.Trouble == "" {
		t.Errorf("with a record that cannot be saved it is %s, with the trouble %q", s.State, s.Trouble)
	}
	alpha.sh("umount -n " + home)
	for range 2 { // the first is for a worker that has not saved the state, and the second changes nothing
		alpha.do(step{Do: "superseded", Name: "w", Epoch: 3})
		is("superseded", workload.Fenced, true)
	}
	if o := alpha.try(step{Do: "continue", Name: "w", Epoch: 2}); o.Kind != "refused" {
		t.Errorf("it was continued without being given back: %+v", o)
	}
	alpha.do(step{Do: "continue", Name: "w", Epoch: 4})
	is("given back", workload.Running, false)
	alpha.do(step{Do: "rm", Name: "w", Force: true})
	nothingLeft(t, bed, before)
}
