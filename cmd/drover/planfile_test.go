package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// planOf reads a plan as drover apply does.
func planOf(in string) (api.PlanSpec, error) {
	text, err := (&app{in: strings.NewReader(in)}).planText("-", "apply")
	if err != nil {
		return api.PlanSpec{}, err
	}
	return readPlan("-", text)
}

const oneMove = "migrations: [{workload: web, to: beta}]\n"

func TestACountInAPlanIsAWholeDecimalNumber(t *testing.T) {
	for text, want := range map[string]int{"2": 2, "2.0": 2, `" 3"`: 3, "09": 9, "010": 10, "0x10": 0, "2.5": 0, "0.5": 0, "2,5": 0, ".inf": 0} {
		p, err := planOf(oneMove + "parallel: " + text)
		if (err != nil) != (want == 0) || err == nil && p.Parallel != want {
			t.Errorf("parallel: %s is %d, %v", text, p.Parallel, err)
		}
	}
}

func TestEveryKeyOfAPlanIsRead(t *testing.T) {
	got, err := planOf(`name: 010
x-slow: &slow {policy: Gentle, fallback: cold, max_rounds: 3, downtime: 200ms, strict: no, patience: 0s, throttle: 0, tracker: hash}
migrations:
  - {workload: no, to: 1e3, options: {<<: *slow, compression: s2, fill: held, bandwidth: 0, reset_connections: true}}
  - workload: web
    to: anywhere
    options: {mode: live, final_state: stopped, source_final_state: stopped, probation: 1s, deadline: 1h, freeze_deadline: 1m}
parallel: 3
per_source: 2
per_target: 1
by_links: false
on_failure: move-back
split: true
start_at: "2030-01-02"
cron: 0 3 * * 6
deadline: 30m
`)
	want := api.PlanSpec{
		Name: "010", Parallel: 3, PerSource: 2, PerTarget: 1, OnFailure: "move-back", Split: true,
		StartAt: time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC), Cron: "0 3 * * 6", Deadline: 30 * time.Minute,
		Migrations: []api.PlanItem{
			{Workload: "no", To: "1e3", Options: workerapi.MoveOptions{
				Policy: migration.Gentle, Mode: migration.Auto, MaxRounds: 3, Downtime: 200 * time.Millisecond, DowntimeStrict: new(false),
				Patience: new(time.Duration(0)), Throttle: new(0), Tracker: "hash", Compression: "s2", Fill: "held",
				Bandwidth: workerapi.Unlimited, ResetConnections: true,
			}},
			{Workload: "web", To: "anywhere", Options: workerapi.MoveOptions{
				Mode: migration.Live, FinalState: migration.Stopped, SourceFinalState: migration.Stopped,
				Probation: time.Second, Deadline: time.Hour, FreezeDeadline: time.Minute,
			}},
		},
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}
}

func TestAPlanWithManyMistakesGetsAShortError(t *testing.T) {
	lines := func(n int, format string) string {
		var b strings.Builder
		for i := range n {
			b.WriteString(strings.ReplaceAll(format, "N", fmt.Sprint(i)) + "\n")
		}
		return b.String()
	}
	for text, want := range map[string]string{
		"migrations:\n" + lines(5000, "- {workload: wN, too: beta}"):           "and 4990 more",
		oneMove + "deadline: 1h\nstart_within: 2h":                             "line 3: key start_within is already defined at line 2",
		oneMove + "start_at:":                                                  "line 2: start_at has no value",
		oneMove + "start_within: 0":                                            "0 has no unit",
		lines(90_000, "kN: 1"):                                                 "and 89990 more",
		"migrations:\n" + lines(1000, "- {"+strings.Repeat("to: a, ", 60)+"}"): "already defined",
		oneMove + "deadline: " + strings.Repeat("x", 100_000):                  "is not a duration",
	} {
		_, err := planOf(text)
		if err == nil {
			t.Fatalf("%.40q is taken", text)
		}
		if got := errs.Bounded(err); len(got.Error()) > 5000 || !strings.Contains(got.Error(), want) || errs.KindOf(got) != errs.Invalid {
			t.Errorf("%.40q: %d bytes, %.200s", text, len(got.Error()), got)
		}
	}
}
