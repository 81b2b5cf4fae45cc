package render

import (
	"fmt"
	"io"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// MigrationProgress is a migration under way.
type MigrationProgress api.Migration

// WriteText implements View.
func (v MigrationProgress) WriteText(w io.Writer) { fmt.Fprintln(w, v.line()) }

func (v MigrationProgress) stage() string {
	return fmt.Sprintf("%s %d %s", doing(v.Phase), v.Progress.Round, v.Progress.Waits.Code)
}

func (v MigrationProgress) line() string {
	return strings.Join(append([]string{time.Now().Format("15:04:05"), v.Workload, doing(v.Phase)}, v.details()...), "  ")
}

// details returns the figures that are known so far.
func (v MigrationProgress) details() (parts []string) {
	p := v.Progress
	say := func(known bool, format string, args ...any) {
		if known {
			parts = append(parts, fmt.Sprintf(format, args...))
		}
	}
	say(p.Round > 0, "round %d", p.Round)
	say(p.PagesTotal > 0, "%s pages left of %s", count(p.PagesLeft), count(p.PagesTotal))
	say(p.WireBytes > 0, "%s sent", BytesOf(p.WireBytes))
	say(p.Rate > 0, "%s", rateOf(p.Rate))
	say(p.Limit > 0, "of %s allowed", rateOf(float64(p.Limit)))
	say(p.Waits.Code == reason.WaitsForQuiet, "waiting for a quiet moment")
	say(p.Waits.Code == reason.WaitsForJob, "%s", p.Waits.Text)
	say(p.Throttle > 0, "slowed down by %d%%", p.Throttle)
	say(p.BlackoutGuess > 0 && v.Blackout == 0, "pause ~%s", Span(p.BlackoutGuess))
	say(p.TimeLeft > 0, "%s", roundLeft(p.TimeLeft))
	say(v.Blackout > 0, "paused for %s", Span(v.Blackout))
	say(v.Filling != nil, "%s", filledText(v.Filling))
	say(v.Reason != "", "%s", v.Reason)
	return parts
}

// doing names a phase for those who do not know the protocol.
func doing(p migration.Phase) string {
	switch p {
	case migration.Admitted:
		return "preparing"
	case migration.Frozen, migration.Staged, migration.Held, migration.Committed:
		return "paused"
	case migration.Released:
		return "runs there, and can still go back"
	case migration.Aborted, migration.Reclaimed:
		return "going back"
	}
	return strings.ReplaceAll(strings.ToLower(string(p)), "_", " ")
}

// roundLeft says when the round ends. It rounds up to seconds, because the estimate is no better than that.
func roundLeft(d time.Duration) string {
	return "round ends in ~" + Span((d + time.Second - 1).Truncate(time.Second))
}

// filledText says how much memory is in place on the target.
func filledText(f *workerapi.Filling) string {
	switch {
	case f == nil:
		return ""
	case f.Unsynced && f.Done >= f.All:
		return "its files are being written to the disk"
	}
	return fmt.Sprintf("%s of %s of its memory in place", BytesOf(f.Done), BytesOf(f.All))
}

func (v MigrationProgress) block() []string {
	p := v.Progress
	rounds := "copying has not begun"
	if p.Round > 0 {
		rounds = fmt.Sprintf("round %d", p.Round)
		if p.Round <= v.Options.MaxRounds { // waiting, throttling and catching up add rounds
			rounds += fmt.Sprintf(" of at most %d", v.Options.MaxRounds)
		}
	}
	if p.Waits.Code == reason.WaitsForQuiet {
		rounds += "; waiting for a quiet moment"
	}
	if p.Waits.Code == reason.WaitsForJob {
		rounds += "; " + p.Waits.Text
	}
	if p.Throttle > 0 {
		rounds += fmt.Sprintf("; slowed down by %d%%", p.Throttle)
	}
	blackout := "  pause not predicted yet"
	if p.BlackoutGuess > 0 {
		blackout = "  predicted pause ~" + Span(p.BlackoutGuess)
	}
	if p.TimeLeft > 0 {
		blackout += "; " + roundLeft(p.TimeLeft)
	}
	if v.Blackout > 0 {
		blackout = "  paused for " + Span(v.Blackout)
	}
	if v.Filling != nil {
		blackout += ", " + filledText(v.Filling)
	}
	return []string{
		fmt.Sprintf("%s  %s → %s  %s  %s", v.Workload, v.Source, v.Target, doing(v.Phase), Span(lasted(api.Migration(v)).Truncate(time.Second))),
		"  " + rounds,
		fmt.Sprintf("  %s %s of %s pages left", progressBar(p.PagesTotal-min(p.PagesLeft, p.PagesTotal), p.PagesTotal, 24), count(p.PagesLeft), count(p.PagesTotal)),
		fmt.Sprintf("  %s sent at %s; it changes %s pages a second", BytesOf(p.WireBytes), rateOf(p.Rate), count(uint64(p.DirtyRate))),
		blackout,
	}
}

// PlanProgress is a plan under way.
type PlanProgress api.Plan

// WriteText implements View.
func (v PlanProgress) WriteText(w io.Writer) { fmt.Fprintln(w, v.line()) }

// states counts a plan's moves.
func (v PlanProgress) states() string {
	n := map[string]int{}
	for _, item := range v.Items {
		n[item.State]++
	}
	var parts []string
	for _, state := range []string{"moved", "moving", "waiting", "failed", "skipped", "moved-back", "passed"} {
		if n[state] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n[state], state))
		}
	}
	return strings.Join(parts, ", ")
}

func (v PlanProgress) stage() string { return string(v.State) + v.states() }

func (v PlanProgress) line() string {
	line := fmt.Sprintf("%s  plan %s  %s  %s", time.Now().Format("15:04:05"), v.Spec.Name, v.State, v.states())
	for _, item := range v.Items {
		if item.State == "moving" {
			line += fmt.Sprintf("  %s %s → %s", item.Workload, item.From, item.To)
		}
	}
	return line
}

// shown bounds how many moves are drawn in place.
const shown = 20

func (v PlanProgress) block() []string {
	lines := []string{fmt.Sprintf("plan %s  %s  %s", v.Spec.Name, v.State, v.states())}
	for _, item := range v.Items {
		if len(lines) > shown {
			return append(lines, fmt.Sprintf("  … %d in all", len(v.Items)))
		}
		if item.State == "moved" && len(v.Items) > shown {
			continue
		}
		lines = append(lines, fmt.Sprintf("  %-10s %s  %s → %s  %s", item.State, item.Workload, OrDash(item.From), item.To, item.Reason))
	}
	return lines
}
