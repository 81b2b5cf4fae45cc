package moves

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestAFallbackCountsOnlyInAPlan(t *testing.T) {
	for _, c := range []struct {
		fallback workload.Fallback
		plan     string
		asked    workerapi.MoveOptions
		want     migration.Mode
	}{
		{workload.MoveCold, "", workerapi.MoveOptions{}, ""},
		{workload.MoveCold, "p", workerapi.MoveOptions{}, migration.Auto},
		{workload.MoveCold, "p", workerapi.MoveOptions{Mode: migration.Live}, migration.Live},
		{workload.MoveCold, "p", workerapi.MoveOptions{FinalState: migration.Stopped}, migration.Live},
		{workload.Stay, "p", workerapi.MoveOptions{Mode: migration.Auto}, migration.Live},
		{workload.Stay, "p", workerapi.MoveOptions{Mode: migration.Cold}, migration.Cold},
		{workload.Stay, "", workerapi.MoveOptions{Mode: migration.Auto}, migration.Auto},
		{"", "p", workerapi.MoveOptions{}, ""},
	} {
		if got := modeOf(record.Workload{Spec: workload.Spec{Fallback: c.fallback}}, api.MigrateRequest{Plan: c.plan, Options: c.asked}); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestAColdMoveIsRefusedForItsFilesButNotForItsProcessesOrItsSet(t *testing.T) {
	objections := func(checks []string, names ...string) string {
		var inv workerapi.Inventory
		for _, check := range checks {
			inv.Findings = append(inv.Findings, workerapi.Finding{Check: check, Verdict: workerapi.NoGo})
		}
		s := &set{}
		for _, name := range names {
			s.members = append(s.members, member{Workload: record.Workload{Name: name}, inv: inv})
		}
		no, _ := Examination{Findings: s.forCold("it has a ring").members[0].inv.Findings}.Objections()
		return no
	}
	if no := objections([]string{"descriptors", "tcp", "unit"}, "a"); no != "" {
		t.Errorf("what cannot be dumped: %s", no)
	}
	if no := objections([]string{"volumes"}, "a"); !strings.Contains(no, "volumes") {
		t.Errorf("a volume that cannot leave: %q", no)
	}
	if no := objections(nil, "a", "b"); no != "" {
		t.Errorf("a set: %q", no)
	}
}
