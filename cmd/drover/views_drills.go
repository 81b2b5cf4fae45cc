package main

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

type (
	drillsView []api.Drill
	drillView  api.Drill
)

func (v drillsView) text(w io.Writer) {
	var rows [][]string
	for _, d := range v {
		for _, r := range d.Results {
			rows = append(rows, slices.Concat([]string{d.ID, d.Began.Local().Format("2006-01-02 15:04")}, drillRow(r)))
		}
	}
	if len(rows) == 0 {
		none(w, "drills", "drover drill WORKLOAD begins one")
		return
	}
	table(w, "ID BEGAN WORKLOAD RESULT HOST LOSS PROMISED RUNS ANSWERS", rows)
}

// drillRow returns the table row for one workload's drill: what would have been lost, and the time until it ran and
// answered.
func drillRow(r api.DrillResult) []string {
	row := []string{r.Workload, string(r.State), orDash(r.Host), "-", "-", "-", "-"}
	for i, d := range []time.Duration{r.Age, r.Promised, r.Restored, r.Answered} {
		if d > 0 {
			row[3+i] = span(d)
		}
	}
	return row
}

// count returns how many results are in one of these states.
func (v drillView) count(states ...api.DrillState) (n int) {
	for _, r := range v.Results {
		if slices.Contains(states, r.State) {
			n++
		}
	}
	return n
}

// isSite reports whether the drill covered a site's groups.
func (v drillView) isSite() bool { return len(v.Results) > 0 && v.Results[0].Group != "" }

// whole summarises how a real recovery of the site would have gone, or returns "" for other drills. Groups run in
// sequence, and the workloads of a group in parallel.
func (v drillView) whole() string {
	if !v.isSite() || v.count(api.DrillPassed) == 0 {
		return ""
	}
	var loss, answers, slowest time.Duration
	for i, r := range v.Results {
		if i > 0 && r.Group != v.Results[i-1].Group {
			answers, slowest = answers+slowest, 0
		}
		loss, slowest = max(loss, r.Age), max(slowest, r.Answered)
	}
	text := fmt.Sprintf("at most %s lost (RPO), all answers after %s (RTO)", span(loss), span(answers+slowest))
	if left := len(v.Results) - v.count(api.DrillPassed); left > 0 {
		text += fmt.Sprintf(", without %s that did not pass", plural(left, "workload"))
	}
	return text
}

// outcome sums up a drill in a few words: "2 of 3 passed, 1 skipped".
func (v drillView) outcome() string {
	text := fmt.Sprintf("%d of %d passed", v.count(api.DrillPassed), len(v.Results))
	for _, s := range []api.DrillState{api.DrillSkipped, api.DrillInterrupted, api.DrillRunning, api.DrillWaiting} {
		if n := v.count(s); n > 0 {
			text += fmt.Sprintf(", %d %s", n, s)
		}
	}
	return text
}

func (v drillView) text(w io.Writer) {
	fmt.Fprintf(w, "%s: %s\n", v.ID, v.outcome())
	fact(w, "began", clock(v.Began))
	fact(w, "asked by", v.By)
	fact(w, "plan", v.Plan)
	fact(w, "points", asOld(v.Asked))
	fact(w, "the whole", v.whole())
	var rows, asked [][]string
	for _, r := range v.Results {
		rows = append(rows, drillRow(r))
		for _, p := range r.Probes {
			asked = append(asked, []string{r.Workload, probeText(p.Probe), probeResult(p)})
		}
	}
	fmt.Fprintln(w)
	head := "WORKLOAD RESULT HOST LOSS PROMISED RUNS ANSWERS"
	if v.isSite() {
		head = "GROUP " + head
		for i, r := range v.Results {
			rows[i] = append([]string{r.Group}, rows[i]...)
		}
	}
	table(w, head, rows)
	if len(asked) > 0 {
		fmt.Fprintln(w)
		table(w, "WORKLOAD PROBE ANSWER", asked)
	}
	for _, r := range v.Results {
		if r.Error != "" {
			fmt.Fprintf(w, "\n%s: %s\n", r.Workload, oneLine(r.Error))
		}
		if late := lateText(api.Drill(v), r); late != "" {
			fmt.Fprintf(w, "\n%s: %s\n", r.Workload, late)
		}
		if r.Next != "" {
			fmt.Fprintf(w, "  → %s\n", oneLine(r.Next))
		}
	}
}

// lateText says that the newest point was older than twice the protection's interval; "" if it was not.
func lateText(d api.Drill, r api.DrillResult) string {
	if !d.Asked.IsZero() || r.Promised == 0 || r.Age <= 2*r.Promised {
		return ""
	}
	return fmt.Sprintf("its newest point was late: %s old, and one is promised every %s", span(r.Age), span(r.Promised))
}

// drillText describes what a drill covers.
func drillText(r api.DrillRequest) string {
	text := strings.Join(r.Workloads, ", ")
	if r.Host != "" {
		text = "all protected workloads of " + r.Host
	}
	if len(r.Groups) > 0 {
		text = "a site: " + siteText(r.Groups)
	}
	if r.To != "" {
		text += ", on " + r.To
	}
	return text
}

// asOld says which points were asked for, "" if it was the newest.
func asOld(asked time.Time) string {
	if asked.IsZero() {
		return ""
	}
	return "the newest of " + clock(asked) + " or before"
}

func probeResult(p workerapi.ProbeResult) string {
	text := "failed"
	if p.Passed {
		text = "passed after " + span(p.After)
	}
	if said := oneLine(strings.TrimSpace(p.Said)); said != "" {
		text += ": " + said
	}
	return text
}

// drillProgress is a drill in progress: the latest change, and the state of all workloads.
type drillProgress struct {
	last api.DrillProgress
	all  []api.DrillResult
}

// MarshalJSON encodes only the latest change.
func (v drillProgress) MarshalJSON() ([]byte, error) { return json.Marshal(v.last) }

func (v drillProgress) text(w io.Writer) { fmt.Fprintln(w, v.line()) }

func (v drillProgress) stage() string {
	return v.last.Workload + " " + string(v.last.State) + " " + v.last.Waits
}

func (v drillProgress) line() string {
	return time.Now().Format("15:04:05") + "  " + drillLine(v.last.DrillResult)
}

// drillLine formats the state of one workload's drill on one line.
func drillLine(r api.DrillResult) string {
	line := r.Workload + "  " + string(r.State)
	switch {
	case r.Waits != "":
		line += ": " + r.Waits
	case r.Error != "":
		line += ": " + oneLine(r.Error)
	case r.State == api.DrillPassed:
		does := map[bool]string{true: "answers", false: "runs"}[len(r.Probes) > 0]
		line += fmt.Sprintf("  from a point %s old, %s after %s", span(r.Age), does, span(r.Answered))
	case r.Host != "":
		line += " on " + r.Host
	}
	return line
}

func (v drillProgress) block() []string {
	lines := []string{v.last.Drill + "  " + drillView{Results: v.all}.outcome()}
	for _, r := range v.all {
		if len(lines) > shown {
			return append(lines, fmt.Sprintf("  … %d in all", len(v.all)))
		}
		if r.State != api.DrillPassed || len(v.all) <= shown {
			lines = append(lines, "  "+drillLine(r))
		}
	}
	return lines
}
