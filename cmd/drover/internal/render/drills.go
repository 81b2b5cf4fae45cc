package render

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
	// Drills is a list of drills.
	Drills []api.Drill
	// Drill is one drill in full.
	Drill api.Drill
)

// WriteText implements View.
func (v Drills) WriteText(w io.Writer) {
	var rows [][]string
	for _, d := range v {
		for _, r := range d.Results {
			rows = append(rows, slices.Concat([]string{d.ID, d.Began.Local().Format("2006-01-02 15:04")}, drillRow(r)))
		}
	}
	if len(rows) == 0 {
		None(w, "drills", "drover drill SERVICE begins one")
		return
	}
	Table(w, "ID BEGAN SERVICE RESULT HOST LOSS PROMISED RUNS ANSWERS", rows)
}

// drillRow returns the table row for one workload's drill: what would have been lost, and the time until it ran and
// answered.
func drillRow(r api.DrillResult) []string {
	row := []string{r.Workload, string(r.State), OrDash(r.Host), "-", "-", "-", "-"}
	for i, d := range []time.Duration{r.Age, r.Promised, r.Restored, r.Answered} {
		if d > 0 {
			row[3+i] = Span(d)
		}
	}
	if len(r.Probes) == 0 {
		row[6] = "-"
	}
	return row
}

// Count returns how many results are in one of these states.
func (v Drill) Count(states ...api.DrillState) (n int) {
	for _, r := range v.Results {
		if slices.Contains(states, r.State) {
			n++
		}
	}
	return n
}

// isSite reports whether the drill covered a site's groups.
func (v Drill) isSite() bool { return len(v.Results) > 0 && v.Results[0].Group != "" }

// Whole summarises how a real recovery of the site would have gone, or returns "" for other drills. Groups run in
// sequence, and the workloads of a group in parallel.
func (v Drill) Whole() string {
	if !v.isSite() || v.Count(api.DrillPassed) == 0 {
		return ""
	}
	var loss, answers, slowest time.Duration
	for i, r := range v.Results {
		if i > 0 && r.Group != v.Results[i-1].Group {
			answers, slowest = answers+slowest, 0
		}
		loss, slowest = max(loss, r.Age), max(slowest, r.Answered)
	}
	text := fmt.Sprintf("at most %s lost (RPO), all answers after %s (RTO)", Span(loss), Span(answers+slowest))
	if left := len(v.Results) - v.Count(api.DrillPassed); left > 0 {
		text += fmt.Sprintf(", without %s that did not pass", Plural(left, "service"))
	}
	return text
}

// Outcome sums up a drill in a few words: "2 of 3 passed, 1 skipped".
func (v Drill) Outcome() string {
	text := fmt.Sprintf("%d of %d passed", v.Count(api.DrillPassed), len(v.Results))
	for _, s := range []api.DrillState{api.DrillSkipped, api.DrillInterrupted, api.DrillRunning, api.DrillWaiting} {
		if n := v.Count(s); n > 0 {
			text += fmt.Sprintf(", %d %s", n, s)
		}
	}
	return text
}

// WriteText implements View.
func (v Drill) WriteText(w io.Writer) {
	fmt.Fprintf(w, "%s: %s\n", v.ID, v.Outcome())
	if s := Summarize(api.Drill(v)); s.Verdict != "" {
		fmt.Fprintf(w, "%s\n\n", strings.Join(slices.Insert(s.Facts, 0, s.Verdict), "\n"))
	}
	Fact(w, "began", Clock(v.Began))
	Fact(w, "asked by", v.By)
	Fact(w, "plan", v.Plan)
	Fact(w, "points", asOld(v.Asked))
	Fact(w, "the whole", v.Whole())
	var rows, asked [][]string
	for _, r := range v.Results {
		rows = append(rows, drillRow(r))
		for _, p := range r.Probes {
			asked = append(asked, []string{r.Workload, api.ProbesText(p.Probe), probeResult(p)})
		}
	}
	fmt.Fprintln(w)
	head := "SERVICE RESULT HOST LOSS PROMISED RUNS ANSWERS"
	if v.isSite() {
		head = "GROUP " + head
		for i, r := range v.Results {
			rows[i] = append([]string{r.Group}, rows[i]...)
		}
	}
	Table(w, head, rows)
	if len(asked) > 0 {
		fmt.Fprintln(w)
		Table(w, "SERVICE PROBE ANSWER", asked)
	}
	v.writeStarts(w)
	for _, r := range v.Results {
		if r.Error != "" {
			fmt.Fprintf(w, "\n%s: %s\n", r.Workload, OneLine(r.Error))
		}
		if r.Start != nil && r.Start.Said != "" {
			fmt.Fprintf(w, "  its log ends: %s\n", OneLine(r.Start.Said))
		}
		if late := LateText(api.Drill(v), r); late != "" {
			fmt.Fprintf(w, "\n%s: %s\n", r.Workload, late)
		}
		if r.Next != "" {
			fmt.Fprintf(w, "  → %s\n", OneLine(r.Next))
		}
	}
}

// writeStarts writes how the rehearsals of the next start have gone.
func (v Drill) writeStarts(w io.Writer) {
	var rows [][]string
	for _, r := range v.Results {
		if r.Start != nil {
			rows = append(rows, []string{r.Workload, OneLine(api.StartText(*r.Start))})
		}
	}
	if len(rows) > 0 {
		fmt.Fprintln(w)
		Table(w, "SERVICE NEXT-START", rows)
	}
}

// LateText says that the newest point was older than twice the protection's interval; "" if it was not.
func LateText(d api.Drill, r api.DrillResult) string {
	if !d.Asked.IsZero() || r.Promised == 0 || r.Age <= 2*r.Promised {
		return ""
	}
	return fmt.Sprintf("its newest point was late: %s old, and one is promised every %s", Span(r.Age), Span(r.Promised))
}

// drillText describes what a drill covers.
func drillText(r api.DrillRequest) string {
	text := strings.Join(r.Workloads, ", ")
	if r.Host != "" {
		text = "all protected services of " + r.Host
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
	return "the newest of " + Clock(asked) + " or before"
}

func probeResult(p workerapi.ProbeResult) string {
	text := "failed"
	if p.Passed {
		text = "passed after " + Span(p.After)
	}
	if said := OneLine(strings.TrimSpace(p.Said)); said != "" {
		text += ": " + said
	}
	return text
}

// DrillProgress is a drill in progress: the latest change, and the state of all workloads.
type DrillProgress struct {
	Last api.DrillProgress
	All  []api.DrillResult
}

// MarshalJSON encodes only the latest change.
func (v DrillProgress) MarshalJSON() ([]byte, error) { return json.Marshal(v.Last) }

// WriteText implements View.
func (v DrillProgress) WriteText(w io.Writer) { fmt.Fprintln(w, v.line()) }

func (v DrillProgress) stage() string {
	return v.Last.Workload + " " + string(v.Last.State) + " " + v.Last.Waits
}

func (v DrillProgress) line() string {
	return time.Now().Format("15:04:05") + "  " + drillLine(v.Last.DrillResult)
}

// drillLine formats the state of one workload's drill on one line.
func drillLine(r api.DrillResult) string {
	line := r.Workload + "  " + string(r.State)
	switch {
	case r.Waits != "":
		line += ": " + r.Waits
	case r.Error != "":
		line += ": " + OneLine(r.Error)
	case r.State == api.DrillPassed:
		does := map[bool]string{true: "answers", false: "runs"}[len(r.Probes) > 0]
		line += fmt.Sprintf("  from a point %s old, %s after %s", Span(r.Age), does, Span(r.Answered))
	case r.Host != "":
		line += " on " + r.Host
	}
	return line
}

func (v DrillProgress) block() []string {
	lines := []string{v.Last.Drill + "  " + Drill{Results: v.All}.Outcome()}
	for _, r := range v.All {
		if len(lines) > shown {
			return append(lines, fmt.Sprintf("  … %d in all", len(v.All)))
		}
		if r.State != api.DrillPassed || len(v.All) <= shown {
			lines = append(lines, "  "+drillLine(r))
		}
	}
	return lines
}
