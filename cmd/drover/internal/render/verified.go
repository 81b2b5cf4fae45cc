package render

import (
	"cmp"
	"fmt"
	"io"

	"drover/coordinator/api"
)

// Verified is the result of verifying restore points.
type Verified api.Verified

// WriteText implements View.
func (v Verified) WriteText(w io.Writer) {
	if len(v.Points) > 0 || len(v.Unread) == 0 { // else it is not known that there are none
		Points{Points: v.Points}.WriteText(w)
	}
	for _, what := range v.Repaired {
		fmt.Fprintf(w, "repaired on %s\n", what)
	}
}

// pointState says in a word what is known of a stored point.
func pointState(p api.Point) string {
	switch {
	case p.Damage != "":
		return "DAMAGED"
	case p.Verified.IsZero():
		return "-"
	}
	return Since(p.Verified)
}

// pointFaults writes what is damaged, and which points have no seal.
func pointFaults(w io.Writer, all []api.Point) {
	unsealed := 0
	for _, p := range all {
		if p.Damage != "" {
			fmt.Fprintf(w, "damaged: %s of %s on %s: %s\n", p.Workload, p.Time.Local().Format("2006-01-02T15:04:05"), cmp.Or(p.Offsite, p.Host), p.Damage)
		} else if !p.Sealed {
			unsealed++
		}
	}
	if unsealed > 0 {
		fmt.Fprintf(w, "%d of these have no seal, as an earlier release has stored them: lost files or sectors would not be noticed\n", unsealed)
	}
}
