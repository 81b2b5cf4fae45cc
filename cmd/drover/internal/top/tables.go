package top

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rivo/uniseg"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/coordinator/health"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// table is one list of drover top.
type table struct {
	head  string
	rows  []tableRow
	total int // rows that exist, fetched or not
}

type tableRow struct {
	subject  api.Subject
	severity api.Severity
	cells    []string
}

// add appends a row. Its last cell is the code of its worst reason, which also gives it its colour.
func (t *table) add(o *api.Overview, kind api.Kind, name string, reasons []reason.Reason, cells ...string) {
	row, code := tableRow{subject: api.Subject{Kind: kind, Name: name}}, ""
	for _, r := range reasons {
		if is := health.SeverityOf(r, o.Time); code == "" || is.Rank() > row.severity.Rank() {
			row.severity, code = is, r.Code
		}
	}
	row.cells = append(slices.Clip(cells), code)
	t.rows = append(t.rows, row)
}

func problemsTable(o *api.Overview) table {
	t := table{head: "PROBLEM CODE OF FOR WHAT"}
	for _, c := range o.Health.Checks {
		t.total += c.FaultCount()
		for _, p := range c.Faults() {
			row := tableRow{p.Subject, p.Severity, []string{string(p.Severity), p.Code, p.Name, ageAt(o, p.Since), p.Text}}
			if c.Muted != nil {
				row.severity, row.cells[0] = api.HealthOK, "muted"
			}
			t.rows = append(t.rows, row)
		}
	}
	return t
}

func hostsTable(o *api.Overview) table {
	t := table{head: "HOST STATE SERVICES FREE LOAD IN/OUT REASON", total: o.Matched.Hosts}
	for _, h := range o.Hosts {
		free, load := "-", "-"
		if h.State == "up" && h.CPUs > 0 {
			free, load = render.BytesOf(h.MemoryFree), fmt.Sprintf("%.1f/%d", h.Load1, h.CPUs)
		}
		t.add(o, api.KindHost, h.Name, h.Reasons,
			h.Name, h.State, fmt.Sprint(h.Workloads), free, load, fmt.Sprintf("%d/%d", h.In, h.Out))
	}
	return t
}

func workloadsTable(o *api.Overview) table {
	t := table{head: "SERVICE HOST STATE RESTARTS CPU MEMORY POINT REASON", total: o.Matched.Workloads}
	for _, w := range o.Workloads {
		restarts := fmt.Sprint(w.Restarts)
		if w.Restarts > 0 && w.Last != nil {
			restarts += " " + string(w.Last.Cause)
		}
		t.add(o, w.Subject().Kind, w.Name, w.Reasons,
			rowName(w.Name, w.Set, w.Members), w.Host, w.State.Text(w.End), restarts, fmt.Sprint(w.CPU, "%"), render.BytesOf(w.Memory), ageAt(o, w.Point))
	}
	return t
}

func pointsTable(o *api.Overview) table {
	t := table{head: "PROTECTED HOST EVERY AGE PAUSE VERIFIED OFFSITE REASON", total: o.Matched.Workloads}
	for _, w := range o.Workloads {
		if w.Every == 0 {
			t.total--
			continue
		}
		t.add(o, api.KindWorkload, w.Name, w.Reasons,
			w.Name, w.Host, render.Span(w.Every), ageAt(o, w.Point), spanIfKnown(w.PointPause), ageAt(o, w.Verified), ageAt(o, w.Offsite))
	}
	return t
}

func networksTable(all []api.Network) table {
	t := table{head: "NETWORK RANGE ANNOUNCED SERVICES UNROUTED", total: len(all)}
	for _, n := range all {
		row := tableRow{cells: []string{
			n.Name, n.Range.String(), render.OrDash(string(n.Announce)), fmt.Sprint(n.Workloads), strings.Join(slices.Sorted(maps.Keys(n.Lacking)), " "),
		}}
		if len(n.Lacking) > 0 {
			row.severity = api.HealthWarning
		}
		t.rows = append(t.rows, row)
	}
	return t
}

func movesTable(o *api.Overview) table {
	t := table{head: "MOVE ROUTE PHASE TIME PREDICTED PAUSED REASON", total: o.Matched.Moves}
	for _, m := range o.Moves {
		phase, when := strings.ToLower(string(m.Phase)), ageAt(o, m.Began)
		switch {
		case !m.Ended.IsZero():
			when = ageAt(o, m.Ended) + " ago"
		case m.Phase == migration.Copying && m.Round > 0:
			phase = fmt.Sprint("round ", m.Round)
		}
		t.add(o, api.KindMigration, string(m.ID), m.Reasons, rowName(m.Workload, m.Set, m.Members), m.Source+">"+m.Target, phase, when,
			spanIfKnown(m.Downtime.Predicted), spanIfKnown(m.Downtime.Measured))
	}
	return t
}

func plansTable(o *api.Overview) table {
	t := table{head: "PLAN STATE DONE FAILED END REASON", total: o.Matched.Plans}
	for _, p := range o.Plans {
		end := "-"
		switch {
		case !p.Ends.IsZero():
			end = "in ~" + render.Roughly(p.Ends.Sub(o.Time))
		case p.NextRun.After(o.Time):
			end = "starts in " + render.Roughly(p.NextRun.Sub(o.Time))
		case !p.Ended.IsZero():
			end = ageAt(o, p.Ended) + " ago"
		}
		t.add(o, p.Kind, p.Name, p.Reasons,
			p.Name, string(p.State), fmt.Sprintf("%d/%d", p.Done, p.Items), fmt.Sprint(p.Failed), end)
	}
	return t
}

// ageAt returns how long ago t was by the leader's clock, which may differ from the viewer's.
func ageAt(o *api.Overview, t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return render.Roughly(o.Time.Sub(t))
}

func spanIfKnown(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return render.Span(d)
}

// lines lays out the head and the rows. If they are too wide, a long last column shrinks first, then the gaps, then
// the widest columns.
func (t table) lines(width int) []screenLine {
	const longestCode = 19
	rows := append([]tableRow{{cells: strings.Fields(t.head)}}, t.rows...)
	widths := make([]int, len(rows[0].cells))
	for _, row := range rows {
		for i, cell := range row.cells {
			row.cells[i] = render.Plain(strings.Join(strings.Fields(cell), " "))
			widths[i] = max(widths[i], uniseg.StringWidth(row.cells[i]))
		}
	}
	last, gap := len(widths)-1, 2
	over := gap*last - width
	for _, w := range widths {
		over += w
	}
	spare := max(0, min(over, widths[last]-longestCode))
	if widths[last], over = widths[last]-spare, over-spare; over > 0 {
		gap, over = 1, over-last
	}
	for ; over > 0 && slices.Max(widths) > 1; over-- {
		widths[slices.Index(widths, slices.Max(widths))]--
	}
	lines := make([]screenLine, len(rows))
	for y, row := range rows {
		var text strings.Builder
		for i, cell := range row.cells[:last] {
			text.WriteString(padCell(cutMiddle(cell, widths[i]), widths[i]+gap))
		}
		lines[y] = screenLine{
			text:    strings.TrimRight(text.String()+cutEnd(row.cells[last], widths[last]), " "),
			subject: row.subject, severity: row.severity, bold: y == 0,
		}
	}
	return lines
}

func padCell(s string, width int) string {
	return s + strings.Repeat(" ", max(0, width-uniseg.StringWidth(s)))
}

func cutEnd(s string, width int) string {
	if uniseg.StringWidth(s) <= width {
		return s
	}
	head, _ := render.SplitAtWidth(s, width-1)
	return head + "…"
}

// cutMiddle shortens a name but keeps its end, where the names in a fleet differ.
func cutMiddle(s string, width int) string {
	whole := uniseg.StringWidth(s)
	if whole <= width {
		return s
	}
	_, tail := render.SplitAtWidth(s, whole-width/2)
	return cutEnd(s, width-uniseg.StringWidth(tail)) + tail
}

// summaryLines returns the two lines above every list.
func summaryLines(o *api.Overview) []screenLine {
	hosts, workloads, moving := 0, 0, 0
	for _, n := range o.Totals.Hosts {
		hosts += n
	}
	for _, n := range o.Totals.Workloads {
		workloads += n
	}
	for phase, n := range o.Totals.Moves {
		if !phase.Final() {
			moving += n
		}
	}
	totals := fmt.Sprintf("%d/%d hosts up, %s, %d moving", o.Totals.Hosts["up"], hosts, render.Plural(workloads, "service"), moving)
	if o.Cluster.Leader == "" {
		totals = "nothing is known of the fleet until a coordinator leads"
	} else if t := o.Totals; t.PauseWorst > 0 {
		totals += fmt.Sprintf("; pause median %s, worst %s", render.Span(t.PauseMedian), render.Span(t.PauseWorst))
	}
	head := fmt.Sprintf("%s  %s  %s  leader %s",
		o.Time.Local().Format(time.TimeOnly), o.Cluster.Name, render.HealthLine(o.Health), cmp.Or(o.Cluster.Leader, "none"))
	return []screenLine{{text: head, severity: o.Health.Status, bold: true}, {text: totals}}
}

// allTables returns the lists of the first screen that have rows.
func allTables(o *api.Overview) []table {
	return slices.DeleteFunc([]table{problemsTable(o), hostsTable(o), movesTable(o), plansTable(o), workloadsTable(o)},
		func(t table) bool { return len(t.rows) == 0 })
}

// Overview is all lists, printed once.
type Overview api.Overview

// WriteText implements render.View.
func (v Overview) WriteText(w io.Writer) {
	o := api.Overview(v)
	summary := summaryLines(&o)
	fmt.Fprintf(w, "%s\n%s\n\n", summary[0].text, summary[1].text)
	writeTables(w, allTables(&o)...)
}

func writeTables(w io.Writer, tables ...table) {
	for i, t := range tables {
		if len(t.rows) == 0 {
			continue
		}
		if i > 0 {
			fmt.Fprintln(w)
		}
		for _, line := range t.lines(80) {
			fmt.Fprintln(w, line.text)
		}
		if more := t.total - len(t.rows); more > 0 {
			fmt.Fprintf(w, "and %d more\n", more)
		}
	}
}
