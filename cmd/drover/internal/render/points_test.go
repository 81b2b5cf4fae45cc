package render

import (
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

var someTime = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func TestARecoveryThatFailedIsNotShownAsOne(t *testing.T) {
	first := &api.Recovery{From: "alpha", To: "beta", Time: someTime, Point: someTime}
	for _, c := range []struct {
		recovery api.Recovery
		want     []string
	}{
		{*first, []string{"recovered at on beta"}},
		{api.Recovery{From: "beta", To: "gamma", Time: someTime, Point: someTime, Failed: true},
			[]string{"recovery failed at on gamma"}},
		{api.Recovery{From: "beta", To: "gamma", Time: someTime, Point: someTime, Failed: true, Before: first},
			[]string{"recovery failed at on gamma", "recovered at on beta"}},
	} {
		var out strings.Builder
		protectionFacts(&out, api.Workload{Recovery: &c.recovery})
		var got []string
		for line := range strings.Lines(strings.ReplaceAll(out.String(), Clock(someTime)+" ", "")) {
			said, _, _ := strings.Cut(line, ",")
			got = append(got, strings.Join(strings.Fields(said), " "))
		}
		if strings.Join(got, "\n") != strings.Join(c.want, "\n") {
			t.Errorf("of %+v it says %q, want %q", c.recovery, got, c.want)
		}
	}
}

func TestWhoKeepsRestorePointsIsNamed(t *testing.T) {
	for want, p := range map[string]api.Protection{
		"1 host":           {Copies: 1},
		"beta":             {Copies: 1, To: []string{"beta"}},
		"beta, gamma":      {Copies: 2, To: []string{"beta", "gamma"}},
		"1 of beta, gamma": {Copies: 1, To: []string{"beta", "gamma"}},
	} {
		if got := pointHostsText(p); got != want {
			t.Errorf("%+v: %q, want %q", p, got, want)
		}
	}
}

func TestWhoSharesTheInstantOfAPointIsNamed(t *testing.T) {
	point := api.Point{Host: "beta", Point: workerapi.Point{Workload: "web", Sealed: true, Source: "alpha", Time: someTime}}
	point.Contents.Whole = true
	shared, perhaps := point, point
	shared.With = []string{"cache", "db"}
	perhaps.With, perhaps.Apart = shared.With, true
	for _, c := range []struct {
		points []api.Point
		want   []string // the last column
	}{
		{[]api.Point{point}, []string{"FROM", "alpha"}},
		{[]api.Point{perhaps, shared, point}, []string{"WITH", "-", "cache,db", "-"}},
	} {
		var out strings.Builder
		Points{Points: c.points}.WriteText(&out)
		var got []string
		for line := range strings.Lines(out.String()) {
			words := strings.Fields(line)
			got = append(got, words[len(words)-1])
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("it says %s, want %q at the end", out.String(), c.want)
		}
	}
	var out strings.Builder
	Recovered{Workload: api.Workload{Name: "web"}, Without: []string{"db"}}.WriteText(&out)
	if !strings.HasPrefix(out.String(), "not back at this instant, though protected together with it: db;") {
		t.Errorf("recovered without db, it says %s", out.String())
	}
}

func TestPointsSayWhatTheyLack(t *testing.T) {
	for contents, lacks := range map[workerapi.Contents]bool{{}: true, {Whole: true}: false} {
		var out strings.Builder
		Points{Points: []api.Point{{Point: workerapi.Point{Workload: "web", Time: someTime, Contents: contents}}}}.WriteText(&out)
		if strings.Contains(out.String(), "libraries") != lacks {
			t.Errorf("of %+v it says %s", contents, out.String())
		}
	}
}

func TestTheProgressOfAPointLeavesOutThatItsServiceIsStale(t *testing.T) {
	v := PointProgress{Reasons: []reason.Reason{{Code: reason.WorkloadStale, Text: "stale"}, {Text: "no room"}}}
	if got := v.block()[1:]; !slices.Equal(got, []string{"no room"}) {
		t.Errorf("it has the reasons %q", got)
	}
}
