package api

import (
	"slices"

	"drover/internal/model/workload"
)

// Decide applies a workload's recorded decisions to findings that have a Decision. One that the operator has accepted
// becomes a note. Any other stays a refusal, whose advice also says how to accept it.
func Decide(all []Finding, spec workload.Spec) []Finding {
	all = slices.Clone(all)
	for i, f := range all {
		if f.Decision == "" || f.Verdict != NoGo {
			continue
		}
		if slices.Contains(spec.Accepted, f.Decision) {
			all[i].Verdict, all[i].Mend = Go, ""
			all[i].Detail += " (accepted)"
			continue
		}
		accept := "to accept that, " + spec.UpdateWith("--accept "+workload.ShellWord(f.Decision))
		if f.Mend != "" {
			accept = f.Mend + "; or, " + accept
		}
		all[i].Mend = accept
	}
	return all
}
