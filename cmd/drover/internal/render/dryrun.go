package render

import (
	"fmt"
	"io"
	"strings"
	"time"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// DryRun is a dry run, under way or ended.
type DryRun api.DryRun

func (v DryRun) stage() string   { return fmt.Sprint(v.Progress.Round) }
func (v DryRun) block() []string { return []string{v.line()} }

func (v DryRun) line() string {
	p := v.Progress
	return fmt.Sprintf("%s  dry run of %s  %s → %s  round %d of 2  %s sent", time.Now().Format("15:04:05"), v.Workload, v.Source, v.Target, p.Round, BytesOf(p.WireBytes))
}

// WriteText implements View.
func (v DryRun) WriteText(w io.Writer) {
	f := v.Forecast
	if f == nil {
		fmt.Fprintln(w, v.line())
		return
	}
	fmt.Fprintf(w, "%s%s from %s to %s: %s\n", v.Workload, ifCold(v.Options.IsCold()), v.Source, v.Target, v.ends())
	Fact(w, "policy", string(v.Options.Policy))
	Fact(w, "pause", fmt.Sprintf("%s expected, %s allowed", Span(f.Blackout), Span(v.Options.Downtime)))
	if f.File != "" {
		Fact(w, "because of", f.File+", which is written all the time")
	}
	Fact(w, "rounds", fmt.Sprint(f.Rounds))
	Fact(w, "time", Span(f.Took)+" up to the freeze")
	Fact(w, "bytes", BytesOf(f.WireBytes)+" on the wire, at "+rateOf(f.Rate))
	if !v.Options.IsCold() {
		Fact(w, "writes", count(uint64(f.DirtyRate))+" pages/s")
	}
	Fact(w, "tracker", v.Progress.Tracker)
	if rows := roundRows(v.Progress.Rounds); len(rows) > 0 {
		fmt.Fprintln(w, "\nmeasured")
		Table(w, "ROUND SCANNED CHANGED SENT WIRE TOOK", rows)
	}
	for _, finding := range v.Findings {
		fmt.Fprintf(w, "%s %s on %s: %s\n", finding.Shown(), finding.Check, finding.Host, FindingText(finding))
	}
	fmt.Fprintf(w, "\nnothing was changed: %s runs on %s\n", v.Workload, v.Source)
}

// ends describes the outcome that the policy would lead to.
func (v DryRun) ends() string {
	slowed := ""
	if v.Forecast.Throttle > 0 {
		slowed = fmt.Sprintf(", slowed down by %d%%", v.Forecast.Throttle)
	}
	if len(v.Restarts) > 0 && v.Forecast.Ends != workerapi.EndsGivingUp {
		return "would move, and stand still beyond this forecast for the restart of " + strings.Join(v.Restarts, " and ") + slowed
	}
	switch v.Forecast.Ends {
	case workerapi.EndsWithin:
		return "would move within --downtime" + slowed
	case workerapi.EndsGivingUp:
		return "would not move: it would give up rather than stand still longer than --downtime" + slowed
	}
	return "would move, but stand still longer than --downtime" + slowed
}
