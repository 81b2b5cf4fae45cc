package top

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gdamore/tcell/v3"
	"github.com/rivo/uniseg"

	"drover/coordinator/api"
	"drover/internal/model/reason"
)

// overviewOf answers a query for a fleet with a problem, a host, a move, a plan and 301 workloads.
func overviewOf(q api.OverviewQuery) (o api.Overview) {
	o.Time, o.Cluster.Leader = time.Now(), "ceres"
	silent := api.Problem{Subject: api.Subject{Kind: api.KindHost, Name: "delta"}, Reason: reason.Reason{Code: reason.HostSilent}}
	o.Health.Checks = []api.Check{{Count: 1, Problems: []api.Problem{silent}}}
	o.Hosts = []api.HostRow{{Name: "alpha", State: "up", CPUs: 4, MemoryFree: 6e9, Workloads: 301}}
	o.Moves = []api.MoveRow{{ID: "web-1", Workload: "web", Source: "alpha", Target: "beta", Began: o.Time}}
	o.Plans = []api.PlanRow{{Name: "drain-alpha", Kind: api.KindPlan, State: api.PlanRunning, Items: 9, Done: 4}}
	o.Workloads = []api.WorkloadRow{{Name: "web", Host: "alpha", Every: time.Minute, Point: o.Time}}
	for i := range 300 {
		o.Workloads = append(o.Workloads, api.WorkloadRow{Name: fmt.Sprintf("job-%059d", i), Host: "alpha"})
	}
	o.Workloads = slices.DeleteFunc(o.Workloads, func(w api.WorkloadRow) bool { return !strings.Contains(w.Name, q.Match) })
	o.Matched = api.RowCounts{Hosts: 1, Moves: 1, Plans: 1, Workloads: len(o.Workloads)}
	o.Workloads = o.Workloads[:min(len(o.Workloads), max(q.Rows, api.DefaultRows))]
	return o
}

func TestTopFitsAnyTerminalWhateverIsTyped(t *testing.T) {
	const awkward = "\x1b[2J日本語\tの\nテキスト "
	var keys []*tcell.EventKey
	for _, r := range "12467/jk9é" {
		keys = append(keys, tcell.NewEventKey(tcell.KeyRune, string(r), 0))
	}
	for _, k := range []tcell.Key{
		tcell.KeyEnter, tcell.KeyEscape, tcell.KeyEnd, tcell.KeyHome, tcell.KeyPgDn, tcell.KeyLeft, tcell.KeyBackspace,
	} {
		keys = append(keys, tcell.NewEventKey(k, "", 0))
	}
	m, draw := &model{}, rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		width, height := 1+draw.IntN(100), draw.IntN(30)
		lines := m.render(width, height)
		for _, line := range lines {
			if uniseg.StringWidth(line.text) != width || len(lines) != height || strings.ContainsAny(line.text, "\x1b\t\n") {
				t.Fatalf("at %d by %d, of %d lines: %q", width, height, len(lines), line.text)
			}
		}
		m.press(keys[draw.IntN(len(keys))])
		o := overviewOf(m.request().query)
		o.Workloads = o.Workloads[:min(len(o.Workloads), draw.IntN(20))]
		o.Health.Checks[0].Problems[0].Text = strings.Repeat(awkward, 9)
		m.update(m.request(), reply{overview: o, detail: strings.Repeat(awkward, draw.IntN(40))})
	}
}

func TestTopFetchesMoreRowsAtTheEndOfAList(t *testing.T) {
	m := &model{tab: 5}
	for _, want := range []string{"row 200 of 301", "row 301 of 301"} {
		m.overview = overviewOf(m.request().query)
		m.render(80, 24)
		m.press(tcell.NewEventKey(tcell.KeyEnd, "", 0))
		if lines := m.render(80, 24); !lines[22].selected || !strings.Contains(lines[23].text, want) {
			t.Errorf("want %s: %+v", want, lines[22:])
		}
	}
}
