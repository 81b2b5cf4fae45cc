package moves

import (
	"strings"
	"testing"

	"drover/internal/compat"
	workerapi "drover/worker/api"
)

func TestAnOlderTargetDoesNotDropANetworkSilently(t *testing.T) {
	tuned := workerapi.Inventory{NetworkSettings: []string{"sysctls"}}
	for format, warnings := range map[int]int{networkFormat - 1: 1, networkFormat: 0} {
		if got := networkNotKept(tuned, workerapi.HostFacts{Format: format}); len(got) != warnings {
			t.Errorf("for a target of format %d: %v", format, got)
		}
	}
	if _, err := compat.At(workerapi.Inventory{Network: []byte("{}")}, networkFormat-1); err == nil {
		t.Error("an older target is asked to take a tree without its firewall")
	}
}

func TestATargetOfTheFirstReleaseIsNotTakenToHaveComparedContent(t *testing.T) {
	inv := workerapi.Inventory{Files: []workerapi.File{{Path: "/lib/x.so", BuildID: "1"}, {Path: "/srv/model", Digest: "2"}, {Path: "/srv/state", Append: true}}}
	old := notInspected(inv, workerapi.HostFacts{Name: "beta"})
	if len(old) != 1 || old[0].Grade != workerapi.Warning || !strings.Contains(old[0].Detail, "size and mode only: /srv/model, /srv/state") {
		t.Errorf("got %+v", old)
	}
	if now := notInspected(inv, workerapi.HostFacts{Format: compat.Format}); now != nil {
		t.Errorf("one of this release: %+v", now)
	}
	inv.Files = inv.Files[:1]
	if none := notInspected(inv, workerapi.HostFacts{}); none != nil {
		t.Errorf("nothing to compare: %+v", none)
	}
}

func TestOnlyAWorkloadThatMovesAloneIsWarnedOfItsLoopbackPort(t *testing.T) {
	loopback := workerapi.Finding{Check: workerapi.CheckClients, Verdict: workerapi.Go, Grade: workerapi.Warning}
	ofHost := loopback
	ofHost.Strands = true
	for members, want := range map[int]int{1: 2, 2: 1} {
		s := &set{members: make([]member, members)}
		if got := (Examination{Findings: s.weigh([]workerapi.Finding{loopback, ofHost})}).notable(); len(got) != want || !got[want-1].Strands {
			t.Errorf("with %d members: %+v", members, got)
		}
	}
}
