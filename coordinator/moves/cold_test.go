package moves

import (
	"maps"
	"slices"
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
		no, _ := Examination{Findings: s.withCold(s.everyone("it has a ring")).members[0].inv.Findings}.Objections()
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

func TestOnlyThoseRestartThatMust(t *testing.T) {
	for _, c := range []struct {
		what   string
		change func(db, app, web *member)
		old    bool // the cluster has hosts of the previous release
		want   string
	}{
		{what: "no ties", want: "db"},
		{what: "a client", change: func(_, app, _ *member) { app.inv.Uses = []string{"db"} }, want: "db"},
		{what: "a member that may not restart", change: func(_, _, web *member) { web.mode = "" }, want: "db"},
		{what: "the one that must may not", change: func(db, _, _ *member) { db.mode = "" }},
		{what: "during an upgrade", old: true, want: "app db web"},
		{what: "during an upgrade, and one may not", old: true, change: func(_, _, web *member) { web.mode = "" }},
		{what: "units that stop with it", want: "app db web", change: func(db, app, _ *member) {
			db.inv.ColdFindings = []workerapi.Finding{{With: "app"}}
			app.inv.ColdFindings = []workerapi.Finding{{With: "web"}}
		}},
		{what: "containers on one bridge", want: "app db", change: func(db, app, web *member) {
			db.inv.Container = &workerapi.Container{Networks: map[string][]string{"shop": {"172.18.0.2/16"}}}
			app.inv.Container = &workerapi.Container{Networks: map[string][]string{"shop": {"172.18.0.3/16"}}}
			web.inv.Container = &workerapi.Container{Networks: map[string][]string{"other": {"172.19.0.2/16"}}}
		}},
		{what: "a server with a shared volume", want: "app db", change: func(db, app, _ *member) {
			db.inv.Uses = []string{"app"}
			app.Spec.Volumes = []workload.Volume{{Host: "/nfs", Shared: true}}
		}},
	} {
		s := newSet(memberWith("web", ""), memberWith("app", ""), memberWith("db", ""))
		for i := range s.members {
			s.members[i].mode = migration.Auto
		}
		if c.change != nil {
			c.change(&s.members[2], &s.members[1], &s.members[0])
		}
		cold := s.mustRestart(reasons{"db": "it has a ring"}, !c.old)
		if got := strings.Join(slices.Sorted(maps.Keys(cold)), " "); got != c.want {
			t.Errorf("%s: %q restart, want %q", c.what, got, c.want)
		}
	}
}
