package metrics

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/viewstest"
	"drover/views"
)

// expect scrapes anew, and checks that lines begin with the given texts; after a "!", that none does.
func expect(t *testing.T, e *Exporter, lines ...string) {
	t.Helper()
	time.Sleep(reuseFor) //nolint:forbidigo // a bubble's time
	text, _ := e.Scrape(t.Context())
	for _, line := range lines {
		if begin, absent := strings.CutPrefix(line, "!"); strings.Contains(string(text), "\ndrover_"+begin) == absent {
			t.Errorf("expected %q in\n%s", line, text)
		}
	}
}

func TestEachMoveThatEndsCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := viewstest.New(4, "")
		e := New(viewstest.Only(f).Snapshot, slog.Default())
		expect(t, e, `migrations_ended_total{result="done"} 0`)
		moves := f.All.Moves
		moves[0].Phase, moves[0].Downtime = migration.Done, api.NewDowntime(0, 0, 500*time.Millisecond)
		moves[1].Phase = migration.RolledBack
		for _, f.All.Moves = range [][]api.MoveRow{moves, moves[9:], moves} { // a deposed leader answers in between
			expect(t, e, "migrations_ended_total{result=\"done\"} 1\n", "migrations_ended_total{result=\"rolled_back\"} 1\n",
				"migrations_over_budget_total 1\n", "migration_blackout_seconds_sum 0.5\n",
				`migration_blackout_seconds_bucket{le="0.3"} 0`, `migration_blackout_seconds_bucket{le="0.5"} 1`)
		}
	})
}

func TestWhatIsUnknownIsAbsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := viewstest.Only(viewstest.New(4, "")).Snapshot(t.Context())
		reads := 0
		e := New(func(context.Context) (views.Snapshot, error) { reads++; return s, err }, slog.New(slog.DiscardHandler))
		expect(t, e, `host_up{host="node-0"} 0`, `!host_memory_free_bytes{host="node-0"}`, `drill_passed{workload="nginx-12"} 0`)
		s.Cluster.Leader = ""
		expect(t, e, "up 1", "cluster_has_leader 0", "problem{", "!workloads")
		err = errors.New("down")
		expect(t, e, "up 0", "!health_status", "migrations_ended_total")
		if e.Scrape(t.Context()); reads != 3 {
			t.Errorf("two scrapes at one instant did not share a snapshot: %d reads", reads)
		}
	})
}

func TestLabelsAreEscapedAndSeriesUnique(t *testing.T) {
	p := api.Problem{Subject: api.Subject{Name: "a\"b\\c\n"}}
	var w writer
	writeHealth(&w, api.Health{Checks: []api.Check{{Problems: []api.Problem{p, p}}}})
	if strings.Count(w.String(), `name="a\"b\\c\n"`) != 1 {
		t.Error(w.String())
	}
}

func TestTheManualNamesEveryMetricAndAlert(t *testing.T) {
	manual, err := os.ReadFile("../../docs/operations.md")
	if err != nil {
		t.Fatal(err)
	}
	text, _ := New(viewstest.Only(viewstest.New(4, "")).Snapshot, slog.Default()).Scrape(t.Context())
	for _, name := range regexp.MustCompile(`(?:TYPE drover_|alert: )(\w+)`).FindAllStringSubmatch(string(text)+Rules, -1) {
		if !strings.Contains(string(manual), "`"+name[1]+"`") {
			t.Errorf("docs/operations.md lacks %s", name[1])
		}
	}
}

func TestOnlyAStaleWorkloadHasItsSample(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := viewstest.New(4, "")
		f.All.Workloads[11].Stale = true
		expect(t, New(viewstest.Only(f).Snapshot, slog.Default()), `workload_stale{workload="redis-11"} 1`, `!workload_stale{workload="nginx-12"`)
	})
}

func TestACrashIsAProblemWithACause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New(viewstest.Only(viewstest.New(4, "").WithCrashes()).Snapshot, slog.Default())
		expect(t, e, `problem{code="workload-crashed",kind="workload",name="redis-11",severity="error"`,
			`problem{code="workload-restarted",kind="workload",name="nginx-12",severity="warning"`,
			`workload_ended{workload="redis-11",cause="crashed",restarting="false"} 1`,
			`workload_ended{workload="nginx-12",cause="crashed",restarting="true"} 1`, `!workload_ended{workload="billing-13"`,
			`workload_last_end_timestamp_seconds{workload="billing-13",cause="crashed"}`,
			`workload_restarts_total{workload="billing-13"} 3`, `!workload_restarts_total{workload="redis-11"`)
	})
}
