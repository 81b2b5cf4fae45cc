package render

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

type (
	// Points is a list of restore points.
	Points api.PointList
	// Recovered is one recovered workload.
	Recovered api.Recovered
	// Recoveries is the results of recovering several workloads.
	Recoveries []RecoveryResult
	// PointProgress is a protected workload that waits for its first restore point.
	PointProgress api.Workload
)

// WriteText implements View.
func (v Points) WriteText(w io.Writer) {
	var rows [][]string
	head, shared := "SERVICE TIME AGE SIZE HOST FROM", slices.ContainsFunc(v.Points, func(p api.Point) bool { return len(p.With) > 0 })
	if shared {
		head += " WITH"
	}
	checked := slices.ContainsFunc(slices.Concat(v.Points, v.Offsite), func(p api.Point) bool { return pointState(p) != "-" })
	if checked {
		head += " VERIFIED"
	}
	tried := slices.ContainsFunc(v.Points, func(p api.Point) bool { return p.Trial != "" })
	if tried {
		head += " TRIAL"
	}
	for _, p := range slices.Concat(v.Points, v.Offsite) {
		if p.Offsite != "" {
			p.Host, p.Source = offsiteHost, OrDash(p.Source)
		}
		with := strings.Join(p.With, ",")
		if p.Apart {
			with = "" // it is not known to be so
		}
		row := []string{p.Workload, p.Time.Local().Format("2006-01-02T15:04:05"), Since(p.Time), BytesOf(p.Bytes), p.Host,
			p.Source}
		if shared {
			row = append(row, OrDash(with))
		}
		if checked {
			row = append(row, pointState(p))
		}
		if tried {
			row = append(row, OrDash(string(p.Trial)))
		}
		rows = append(rows, row)
	}
	if len(rows) > 0 {
		Table(w, head, rows)
		pointFaults(w, slices.Concat(v.Points, v.Offsite))
	} else {
		None(w, "restore points", "drover protect SERVICE has some taken")
	}
	if v.OffsiteError != "" {
		fmt.Fprintf(w, "off-site points are not listed: %s\n", OneLine(v.OffsiteError))
	}
	v.writeLast(w)
	v.writeLacks(w)
	v.writeFilesOnly(w)
	if len(v.Unheard) > 0 {
		fmt.Fprintf(w, "not asked, for they do not answer: %s\n", strings.Join(v.Unheard, ", "))
	}
}

// writeLast names the points that stay because the next tree was started without their memory.
func (v Points) writeLast(w io.Writer) {
	for i, p := range v.Points {
		if i == 0 || p.Started.IsZero() || !p.Until.After(time.Now()) {
			continue
		}
		if next := v.Points[i-1]; next.Workload == p.Workload && !retention.SameTree(p.Time, p.Started, next.Started) {
			fmt.Fprintf(w, "%s: the point of %s is the last before it ended; it stays until %s\n",
				p.Workload, Clock(p.Time), p.Until.Local().Format("2006-01-02T15:04:05"))
		}
	}
}

// writeLacks says what the points that are not whole need of the host that restores them.
func (v Points) writeLacks(w io.Writer) {
	type lack struct{ workload, what string }
	var order []lack
	newest, count := map[lack]time.Time{}, map[lack]int{}
	for _, p := range v.Points {
		l := lack{p.Workload, cmp.Or(p.Contents.Lacks, "programs, libraries and unit, as an earlier release has taken or stored them")}
		if p.Contents.Whole || p.Damage != "" {
			continue
		}
		if count[l]++; count[l] == 1 {
			order, newest[l] = append(order, l), p.Time
		}
	}
	for _, l := range order {
		fmt.Fprintf(w, "%s: missing in %s up to %s: %s; the restoring host must have them\n",
			l.workload, Plural(count[l], "point"), Clock(newest[l]), OneLine(l.what))
	}
}

// writeFilesOnly names the workloads that have points without processes.
func (v Points) writeFilesOnly(w io.Writer) {
	said := map[string]bool{}
	for _, p := range slices.Concat(v.Points, v.Offsite) {
		if why := p.Contents.FilesOnly; why != "" && !said[p.Workload] {
			said[p.Workload] = true
			fmt.Fprintf(w, "%s: points up to %s have only files, and a recovery starts it afresh: %s\n", p.Workload, Clock(p.Time), OneLine(why))
		}
	}
}

// newestAge returns how old the newest restore point of a workload is.
func newestAge(w api.Workload) string {
	switch {
	case w.Newest != nil:
		return Since(w.Newest.Time)
	case w.Protection != nil:
		return "none yet"
	}
	return "-"
}

// protectionFacts writes how a workload is protected, and what it was recovered from.
func protectionFacts(w io.Writer, l api.Workload) {
	if p := l.Protection; p != nil {
		text := fmt.Sprintf("a restore point every %s, on %s", p.Every, pointHostsText(*p))
		if len(p.Keep) > 0 {
			text += ", kept for " + p.Keep.String()
		}
		if len(p.With) > 0 {
			text += ", of one instant with those of " + strings.Join(p.With, ", ")
		}
		Fact(w, "protected", text)
		offsiteFacts(w, l)
		if p.HoldOutput {
			Fact(w, "output", heldOutputText(l))
		}
		if p.Lease > 0 {
			text := fmt.Sprintf("automatic, under a lease of %s", p.Lease)
			if p.OrFilesOnly {
				text += "; afresh on the point's files if its processes cannot be restored"
			}
			Fact(w, "failover", text)
		}
		Fact(w, "drills ask", api.ProbesText(p.Probes...))
	}
	if n := l.Newest; n != nil {
		Fact(w, "newest point", fmt.Sprintf("%s (%s) on %s", Clock(n.Time), Since(n.Time), strings.Join(n.Hosts, ", ")))
		if n.Trial.State != "" {
			Fact(w, "trial", trialText(n.Trial))
		}
	}
	if p := l.Status.Points; p != nil && p.Stops > 0 && screenOf(w).verbose {
		Fact(w, "held up", fmt.Sprintf("%s by the tracker before that point's pause of %s: %s in all", Plural(p.Stops, "time"), Span(p.Pause), Span(p.Stopped)))
	}
	if r := l.Recovery; r != nil {
		if r.Failed {
			Fact(w, "recovery", "failed "+recoveryText(*r))
			r = r.Before
		}
		if r != nil {
			Fact(w, "recovered", recoveryText(*r))
		}
		isRecoveredTree := r != nil && (l.Status.Last == nil || !l.Status.Last.At.After(r.Time))
		if isRecoveredTree && !r.Earlier.IsZero() && time.Since(r.Time) < retention.Grace(false) {
			Fact(w, "earlier point", fmt.Sprintf("%s, the last before it was started afresh; drover list points %s", Clock(r.Earlier), l.Name))
		}
	}
}

// trialText says whether the newest point can be restored.
func trialText(t workerapi.Trial) string {
	switch t.State {
	case workerapi.TrialPassed:
		return fmt.Sprintf("passed at %s, in %s", Clock(t.Time), Span(t.Took))
	case workerapi.TrialFailed:
		return "FAILED at " + Clock(t.Time)
	}
	return "none yet"
}

// heldOutputText describes the output of a workload that is protected with --hold-output.
func heldOutputText(l api.Workload) string {
	switch p := l.Status.Points; {
	case !l.Status.OutputHeld:
		return "to be held, but its host does not report that now"
	case p != nil && p.Covered:
		return "held until a restore point covers it"
	case p != nil && p.Late != "":
		return "blocked: " + OneLine(p.Late) + "; drover unprotect " + l.Name + " lets it pass"
	}
	return "blocked until the next restore point; drover unprotect " + l.Name + " lets it pass"
}

// pointHostsText names the hosts that keep a workload's points, or says how many do.
func pointHostsText(p api.Protection) string {
	named := strings.Join(p.To, ", ")
	switch {
	case len(p.To) == 0:
		return Plural(p.Copies, "host")
	case len(p.To) == p.Copies:
		return named
	}
	return fmt.Sprintf("%d of %s", p.Copies, named)
}

func recoveryText(r api.Recovery) string {
	text := fmt.Sprintf("at %s on %s, from the point of %s", Clock(r.Time), r.To, Clock(r.Point))
	if r.Resumed {
		text += ", with its connections"
	}
	if r.FilesOnly {
		text += ", started afresh on its files"
	}
	if r.Unrestorable != "" {
		text += ", because its processes could not be restored: " + OneLine(r.Unrestorable)
	}
	if r.Expired {
		text += "; the lease of " + r.From + " had run out"
	}
	if r.Off {
		text += fmt.Sprintf("; %s vouched that %s was off: %s", r.By, r.From, r.Reason)
	}
	return text
}

// WriteText implements View.
func (v Recovered) WriteText(w io.Writer) {
	if v.Already {
		fmt.Fprintf(w, "%s has been recovered already\n", v.Workload.Name)
	}
	if len(v.With) > 0 {
		fmt.Fprintf(w, "%s is recovered with %s of its set\n", v.Workload.Name, strings.Join(v.With, ", "))
	}
	if len(v.Without) > 0 {
		fmt.Fprintf(w, "not back at this instant, though protected together with it: %s; for each: drover recover NAME --point %s\n",
			strings.Join(v.Without, ", "), v.Recovery.Point.UTC().Format(time.RFC3339Nano))
	}
	Workload(v.Workload).WriteText(w)
}

// RecoveryResult is the result for one workload when several are recovered.
type RecoveryResult struct {
	Name    string    `json:"name"`
	Host    string    `json:"host,omitempty"`
	Point   time.Time `json:"point,omitzero"`
	Already bool      `json:"already,omitempty"`
	Error   string    `json:"error,omitempty"`
	Next    string    `json:"next,omitempty"`
	Notes   []string  `json:"notes,omitempty"`

	Faults []reason.Reason `json:"faults,omitempty"`
}

// Record stores the outcome of a recovery.
func (r *RecoveryResult) Record(done api.Recovered, err error) {
	if err != nil {
		r.Error, r.Next = OneLine(err.Error()), errs.NextOf(err)
		return
	}
	r.Host, r.Point, r.Already = done.Workload.Owner, done.Recovery.Point, done.Already
	r.Notes, r.Faults = done.Workload.Status.Notes, done.Faults
}

// WriteText implements View.
func (v Recoveries) WriteText(w io.Writer) {
	if len(v) == 0 {
		None(w, "protected services on that host", "drover list shows all")
		return
	}
	var rows [][]string
	for _, r := range v {
		said := "recovered"
		switch {
		case r.Error != "":
			said = r.Error
			if r.Next != "" {
				said += " → " + r.Next
			}
		case len(r.Faults) > 0:
			said = r.Faults[0].Text
		case r.Already:
			said = "recovered before"
		}
		rows = append(rows, []string{r.Name, OrDash(r.Host), OrDash(Clock(r.Point)), said})
	}
	Table(w, "NAME HOST POINT RESULT", rows)
	for _, r := range v {
		for _, note := range r.Notes {
			if member, _, _ := strings.Cut(note, ": "); !slices.ContainsFunc(rows, func(row []string) bool { return row[0] == member }) {
				note = r.Name + ": " + note
			}
			fmt.Fprintf(w, "note: %s\n", note)
		}
	}
}

// WriteText implements View.
func (v PointProgress) WriteText(w io.Writer) { fmt.Fprintln(w, v.line()) }

func (v PointProgress) stage() string {
	var codes []string
	for _, r := range v.Reasons {
		codes = append(codes, r.Code)
	}
	return strings.Join(codes, " ")
}

func (v PointProgress) line() string {
	return time.Now().Format("15:04:05") + "  " + strings.Join(v.block(), "; ")
}

func (v PointProgress) block() []string {
	if w := api.Workload(v); w.HasPoint() && w.AwaitsOffsite() {
		return []string{offsiteProgress(w)}
	}
	if w := api.Workload(v); w.HasPoint() && w.AwaitsTrial() {
		return []string{v.Name + ": its restore point is being restored on trial"}
	}
	if api.Workload(v).HasPoint() {
		return []string{v.Name + " has a restore point"}
	}
	lines := []string{v.Name + ": a restore point is being taken"}
	if p := v.Status.Points; p != nil && p.Sent > 0 {
		lines[0] += ", " + BytesOf(p.Sent) + " sent"
	}
	if p := v.Status.Points; p != nil && p.Late != "" {
		lines = append(lines, p.Late)
	}
	for _, r := range v.Reasons {
		if r.Code != reason.WorkloadStale { // it holds no point up
			lines = append(lines, r.Text)
		}
	}
	return lines
}
