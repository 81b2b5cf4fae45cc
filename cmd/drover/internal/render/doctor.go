package render

import (
	"fmt"
	"io"
	"strings"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// Doctor is the doctor's report.
type Doctor api.DoctorReport

// WriteText implements View.
func (v Doctor) WriteText(w io.Writer) {
	var rows [][]string
	for _, f := range v.Findings {
		rows = append(rows, []string{verdictOf(f), f.Check, OrDash(f.Host), FindingText(f)})
	}
	if len(rows) > 0 {
		Table(w, "VERDICT CHECK HOST FINDING", rows)
		fmt.Fprintln(w)
	}
	fmt.Fprintf(w, "%s: %s%s from %s to %s\n", v.Verdict, v.Workload, ifCold(v.Cold), v.Source, v.Target)
}

// ifCold returns the word that follows the name of a workload that moves cold.
func ifCold(cold bool) string {
	if cold {
		return " cold"
	}
	return ""
}

// verdictOf formats a finding's verdict.
func verdictOf(f workerapi.Finding) string {
	if f.Grade == workerapi.Warning {
		return "WARNING"
	}
	return f.Verdict
}

// FindingText formats a finding, with the flag that drover sets or the advice.
func FindingText(f workerapi.Finding) string {
	parts := []string{f.Detail}
	if f.Flag != "" {
		parts = append(parts, "drover sets "+f.Flag)
	}
	if f.Mend != "" {
		parts = append(parts, "→ "+f.Mend)
	}
	return strings.Join(parts, "  ")
}
