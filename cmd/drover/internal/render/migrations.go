package render

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/engine/track"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

type (
	// Migrations is a list of migrations.
	Migrations []api.Migration
	// Migration is one migration in full.
	Migration api.Migration
	// Moved is the summary of a migration that has ended.
	Moved api.Migration
	// Admitted is a migration that goes on unwatched.
	Admitted api.Migration
)

// WriteText implements View.
func (v Migrations) WriteText(w io.Writer) {
	if len(v) == 0 {
		None(w, "moves", "drover migrate SERVICE --to HOST begins one")
		return
	}
	if !screenOf(w).verbose {
		v = v.bySet()
	}
	var rows [][]string
	for _, m := range v {
		blackout := "-"
		if m.Blackout > 0 {
			blackout = Span(m.Blackout) + ifCold(m.Options.IsCold())
			if m.Options.IsLiveBesideCold() {
				blackout += " partly cold"
			}
		} else if m.Phase.Final() { // a rollback may have paused the tree too
			blackout = "unmeasured"
		}
		rows = append(rows, []string{string(m.ID), m.Workload, m.Source, m.Target, string(m.Phase), Clock(began(m)), Span(lasted(m)), blackout, m.Reason})
	}
	Table(w, "ID SERVICE FROM TO PHASE BEGAN TOOK PAUSE REASON", rows)
}

func began(m api.Migration) time.Time {
	if len(m.Transitions) == 0 {
		return time.Time{}
	}
	return m.Transitions[0].Time
}

// lasted returns the duration of a migration, or the time so far.
func lasted(m api.Migration) time.Duration {
	switch {
	case len(m.Transitions) == 0:
		return 0
	case m.Phase.Final():
		return m.Transitions[len(m.Transitions)-1].Time.Sub(began(m))
	}
	return time.Since(began(m))
}

// WriteText implements View.
func (v Admitted) WriteText(w io.Writer) {
	fmt.Fprintf(w, "admitted %s: %s from %s to %s\n", v.ID, v.Workload, v.Source, v.Target)
	fmt.Fprintf(w, "drover watch %s\n", v.ID)
}

// WriteText implements View. The command's error tells why a migration was rolled back, or how its service has died.
func (v Moved) WriteText(w io.Writer) {
	m := api.Migration(v)
	if screenOf(w).verbose {
		Migration(v).WriteText(w)
		return
	}
	if fmt.Fprintln(w, headline(m)); m.Phase == migration.RolledBack {
		if m.Verdict == migration.Reclaim && slices.ContainsFunc(m.Transitions, func(t api.Transition) bool { return t.Phase == migration.Released }) {
			fmt.Fprintf(w, "it had run on %s, so its clients may have to connect again\n", m.Target)
		}
		return
	}
	if m.Crash.Code != "" {
		return
	}
	if asked, used := m.Options.Tracker, m.Progress.Tracker; asked != "" && used != "" && asked != used {
		fmt.Fprintf(w, "used the tracker %s instead of %s: see drover show host/%s\n", used, asked, m.Source)
	}
	pause := "paused for " + Span(m.Blackout)
	switch d := m.Downtime; {
	case m.Blackout == 0:
		pause = "the pause was not measured"
	case m.Options.IsCold():
		pause = "down for " + Span(m.Blackout) + ", from the order to stop until it served"
	case m.Options.IsLiveBesideCold():
		pause += ", while other members of its set restarted"
	case d.Missed:
		pause += fmt.Sprintf(", %s longer than the %s of --downtime", Span(d.Measured-d.Budget), Span(d.Budget))
	default:
		pause += fmt.Sprintf(", within the %s of --downtime", Span(d.Budget))
	}
	if n := m.Progress.Stranded; n > 0 {
		pause += "; " + Plural(n, "connection") + " broke while opening or closing"
	}
	fmt.Fprintf(w, "%s\ndetails: drover show %s\n", pause, m.ID)
}

// WriteText implements View.
func (v Migration) WriteText(w io.Writer) {
	m := api.Migration(v)
	fmt.Fprintln(w, headline(m))
	Fact(w, "move", string(m.ID))
	detail(w, "epoch", m.Epoch.String())
	Fact(w, "plan", m.Plan)
	Fact(w, "asked by", m.By)
	Fact(w, "repeats", string(m.Repeats))
	Fact(w, "repeated as", string(m.Repeat.Migration))
	Fact(w, "not repeated", m.Repeat.Refused)
	Fact(w, "tracker", m.Progress.Tracker)
	Fact(w, "fallback", fallbackOf(m.Progress.Rounds))
	Fact(w, "held up", stopsText(m.Progress.Rounds))
	Fact(w, "compression", m.Progress.Compression)
	Fact(w, "found there", foundText(m))
	if n := m.Progress.Carried; n > 0 {
		Fact(w, "connections", fmt.Sprintf("%d moved by drover, any others by CRIU", n))
	}
	for i, n := range []int{m.Progress.CarriedProcesses, m.Progress.CarriedThreads} {
		if n > 0 {
			Fact(w, []string{"processes", "threads"}[i], fmt.Sprintf("%d dumped by drover", n))
		}
	}
	Fact(w, "left to CRIU", leftToCRIU(m.Progress))
	if n := m.Progress.Stranded; n > 0 && m.Phase != migration.RolledBack {
		Fact(w, "broken", Plural(n, "connection")+" that had not finished opening or closing in time")
	}
	v.reasons(w)
	if rows := phaseRows(m); len(rows) > 0 {
		fmt.Fprintln(w)
		Table(w, "PHASE AT AFTER NOTE", rows)
	}
	if rows := roundRows(m.Progress.Rounds); len(rows) > 0 {
		fmt.Fprintln(w)
		Table(w, "ROUND SCANNED CHANGED SENT WIRE TOOK", rows)
	}
	if rows := pauseRows(m); len(rows) > 0 {
		fmt.Fprintln(w)
		Table(w, "PAUSE HOST TOOK NOTE", rows)
	}
	for _, f := range m.Findings {
		fmt.Fprintf(w, "%s %s on %s: %s\n", f.Shown(), f.Check, f.Host, FindingText(f))
	}
	if m.Blackout > 0 && m.Options.IsCold() {
		fmt.Fprintf(w, "\ndown for %s, from the order to stop until it served; %s was predicted\n", Span(m.Blackout), Span(m.Downtime.Predicted))
	} else if m.Blackout > 0 {
		fmt.Fprintf(w, "\n%s\n", blackoutText(m.Downtime))
	}
}

// leftToCRIU says how many tasks CRIU has dumped and why, or returns "" if that is unknown.
func leftToCRIU(p workerapi.Progress) string {
	if p.CRIUTasks == 0 {
		return ""
	}
	return strings.TrimSuffix(Plural(p.CRIUTasks, "task")+": "+p.CRIUReason, ": ")
}

// reasons writes what the migration waits for, and why its verdict is what it is.
func (v Migration) reasons(w io.Writer) {
	for _, r := range v.Reasons {
		if !r.Waits() {
			r.Since = time.Time{} // the table of phases has it
		}
		Because(w, []reason.Reason{r})
	}
}

// blackoutText formats the blackout, compared with its budget and its forecast.
func blackoutText(d api.Downtime) string {
	text := fmt.Sprintf("paused for %s, within the %s of --downtime", Span(d.Measured), Span(d.Budget))
	if d.Missed {
		text = fmt.Sprintf("paused for %s, %s longer than the %s of --downtime", Span(d.Measured), Span(d.Measured-d.Budget), Span(d.Budget))
	}
	switch {
	case d.Predicted == 0:
		return text
	case d.Missed && d.Predicted > d.Budget:
		return text + fmt.Sprintf("; %s was predicted (%+.0f%%), and the rounds could not make it less: --strict would have refused", Span(d.Predicted), d.Error)
	}
	return text + fmt.Sprintf("; %s was predicted (%+.0f%%)", Span(d.Predicted), d.Error)
}

// foundText describes what the target already had in its page cache, or returns "" if it had nothing.
func foundText(m api.Migration) string {
	if m.Progress.PagesKept == 0 {
		return ""
	}
	return fmt.Sprintf("%s of the %s pages that %s had kept of it", count(m.Progress.PagesFound), count(m.Progress.PagesKept), m.Target)
}

// headline summarises a migration in one sentence.
func headline(m api.Migration) string {
	switch m.Phase {
	case migration.Done:
		return fmt.Sprintf("moved %s%s from %s to %s in %s", m.Workload, ifCold(m.Options.IsCold()), m.Source, m.Target, Span(lasted(m)))
	case migration.RolledBack:
		return fmt.Sprintf("%s stays on %s: rolled back after %s", m.Workload, m.Source, Span(lasted(m)))
	}
	return fmt.Sprintf("%s from %s to %s: %s for %s", m.Workload, m.Source, m.Target, m.Phase, Span(lasted(m)))
}

func phaseRows(m api.Migration) (rows [][]string) {
	for i, t := range m.Transitions {
		after := "-"
		if i > 0 {
			after = Span(t.Time.Sub(m.Transitions[i-1].Time))
		}
		rows = append(rows, []string{string(t.Phase), t.Time.Local().Format("15:04:05.000"), after, t.Note})
	}
	return rows
}

// fallbackOf returns the note of the last round before the freeze on memory that could not be tracked as intended.
func fallbackOf(rounds []workerapi.Round) string {
	for _, r := range slices.Backward(rounds) {
		if !r.Final {
			return r.Track.Fallback
		}
	}
	return ""
}

// stopsText says how the tracker has held up processes before the pause, or returns "" if it has not.
func stopsText(rounds []workerapi.Round) string {
	var sum track.RoundStats
	for _, r := range rounds {
		sum.Stops, sum.AllStopped, sum.Stopped = sum.Stops+r.Track.Stops, sum.AllStopped+r.Track.AllStopped, max(sum.Stopped, r.Track.Stopped)
	}
	if sum.Stops == 0 {
		return ""
	}
	return fmt.Sprintf("%s by the tracker before the pause: %s at most, %s in all", Plural(sum.Stops, "time"), Span(sum.Stopped), Span(sum.AllStopped))
}

// roundRows returns a table row for each round, and one for their sum.
func roundRows(rounds []workerapi.Round) (rows [][]string) {
	var sum workerapi.Round
	for _, r := range rounds {
		name := fmt.Sprint(r.N)
		if r.Final {
			name = "frozen"
		}
		rows = append(rows, roundRow(name, r))
		sum.Track.Scanned += r.Track.Scanned
		sum.Track.Emitted += r.Track.Emitted
		sum.PagesSent += r.PagesSent
		sum.WireBytes += r.WireBytes
		sum.Took += r.Took
	}
	if len(rows) > 1 {
		rows = append(rows, roundRow("all", sum))
	}
	return rows
}

func roundRow(name string, r workerapi.Round) []string {
	scanned, changed := count(r.Track.Scanned), count(r.Track.Emitted)
	if r.Final && r.Track.Scanned == 0 { // the pass in the pause counts only what it sends
		scanned, changed = "-", "-"
	}
	return []string{name, scanned, changed, count(r.PagesSent), BytesOf(r.WireBytes), Span(r.Took)}
}
