package main

import (
	"fmt"
	"io"
	"strings"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

type doctorView api.DoctorReport

func (v doctorView) text(w io.Writer) {
	var rows [][]string
	for _, f := range v.Findings {
		rows = append(rows, []string{verdictOf(f), f.Check, orDash(f.Host), findingText(f)})
	}
	if len(rows) > 0 {
		table(w, "VERDICT CHECK HOST FINDING", rows)
		fmt.Fprintln(w)
	}
	fmt.Fprintf(w, "%s: %s from %s to %s\n", v.Verdict, v.Workload, v.Source, v.Target)
}

// verdictOf formats a finding's verdict.
func verdictOf(f workerapi.Finding) string {
	if f.Grade == workerapi.Warning {
		return "WARNING"
	}
	return f.Verdict
}

// warn prints the doctor's warnings before a move.
func (a *app) warn(list []workerapi.Finding) {
	for _, f := range list {
		if f.Grade == workerapi.Warning {
			a.say("warning: %s on %s: %s", f.Check, f.Host, findingText(f))
		}
	}
}

// findingText formats a finding, with the flag that drover sets or the advice.
func findingText(f workerapi.Finding) string {
	parts := []string{f.Detail}
	if f.Flag != "" {
		parts = append(parts, "drover sets "+f.Flag)
	}
	if f.Mend != "" {
		parts = append(parts, "→ "+f.Mend)
	}
	return strings.Join(parts, "  ")
}
