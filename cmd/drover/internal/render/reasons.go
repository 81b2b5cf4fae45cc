package render

import (
	"fmt"
	"io"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
)

// Because writes the reasons for an object's state, each followed by its advice.
func Because(w io.Writer, reasons []reason.Reason) {
	for _, r := range reasons {
		name := "reason"
		switch {
		case r.Waits():
			name = "waits"
		case r.Code == reason.WorkloadTrouble:
			name = "trouble"
		}
		Fact(w, name, reasonText(r))
		Fact(w, "next", r.Command)
	}
}

// reasonText returns a reason with its times, as far as they are known: "since 12:04:11 (2 min), until 12:05:00: it is
// being copied".
func reasonText(r reason.Reason) string {
	times := ""
	if !r.Since.IsZero() {
		times = fmt.Sprintf("since %s (%s)", Clock(r.Since), Roughly(time.Since(r.Since)))
	}
	if !r.Until.IsZero() {
		if times != "" {
			times += ", "
		}
		end := Clock(r.Until)
		if r.Code == reason.WaitsToStart || time.Until(r.Until) > time.Hour {
			end = DayAndZone(r.Until)
		}
		times += "until " + end
	}
	if times != "" {
		times += ": "
	}
	return times + r.Text
}

// HealthLine sums up the health: "health error: 2 problems, 1 muted".
func HealthLine(h api.Health) string {
	all, muted := 0, 0
	for _, c := range h.Checks {
		all += c.FaultCount()
		if c.Muted != nil {
			muted += c.FaultCount()
		}
	}
	line := "health " + string(h.Status)
	if all > 0 {
		line += ": " + Plural(all, "problem")
	}
	if muted > 0 {
		line += fmt.Sprintf(", %d muted", muted)
	}
	if h.Partial {
		line += " (some hosts unknown)"
	}
	return line
}

// Explanation is the answer of drover explain.
type Explanation api.Explanation

// ExplainLeaderless explains a cluster that has no leader to do so.
func ExplainLeaderless(s api.ClusterStatus) Explanation {
	v := Explanation{Subject: api.Subject{Kind: api.KindCluster, Name: s.Name}, State: "without a leader"}
	for _, r := range slices.Backward(s.Reasons) { // those of single coordinators last
		v.Causes = append(v.Causes, api.Cause{Subject: v.Subject, Reason: r})
	}
	return v
}

// WriteText implements View.
func (v Explanation) WriteText(w io.Writer) {
	fmt.Fprintf(w, "%s %s: %s\n", KindWord(v.Kind), v.Name, v.State)
	if len(v.Causes) == 0 {
		fmt.Fprintln(w, "nothing is wrong with it, and it waits for nothing")
	}
	for _, c := range v.Causes {
		head := c.Code
		if c.Subject != v.Subject {
			head += " (" + KindWord(c.Kind) + "/" + c.Name + ")"
		}
		fmt.Fprintf(w, "\n%s\n", head)
		IndentedReason(w, "  ", c.Reason)
	}
	if v.More > 0 {
		fmt.Fprintf(w, "\nand %d more with these codes\n", v.More)
	}
}

// IndentedReason writes a reason and its advice, each after indent.
func IndentedReason(w io.Writer, indent string, r reason.Reason) {
	fmt.Fprintf(w, "%s%s\n", indent, OneLine(reasonText(r)))
	if r.Command != "" {
		fmt.Fprintf(w, "%s→ %s\n", indent, OneLine(r.Command))
	}
}
