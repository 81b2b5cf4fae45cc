package render

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// Doctor is the doctor's report.
type Doctor api.DoctorReport

// WriteText implements View.
func (v Doctor) WriteText(w io.Writer) {
	var rows [][]string
	var passed, pause []string
	met := map[string]bool{} // a check has passed only if its worst finding is GO
	for _, f := range api.DoctorReport(v).WorstFirst() {
		if f.Check == "tree" && !screenOf(w).verbose {
			f.Check = "processes"
		}
		switch {
		case f.Shown() != workerapi.Go || screenOf(w).verbose || f.Check == workerapi.CheckStart:
			rows = append(rows, []string{f.Shown(), f.Check, OrDash(f.Host), FindingText(f)})
		case f.Check == workerapi.CheckPause:
			pause = append(pause, f.Host+": "+f.Detail)
		case !met[f.Check]:
			passed = append(passed, f.Check)
		}
		met[f.Check] = true
	}
	if len(rows) > 0 {
		Table(w, "VERDICT CHECK HOST FINDING", rows)
		fmt.Fprintln(w)
	}
	if len(passed) > 0 {
		writeWrapped(w, "passed: ", "        ", strings.Join(passed, ", ")+" (--verbose has the details)", screenOf(w).width)
	}
	for _, name := range slices.Sorted(maps.Keys(v.Volumes)) {
		paths := cmp.Or(strings.Join(v.Volumes[name], ", "), "none")
		writeWrapped(w, "volumes of "+name+": ", "        ", paths, screenOf(w).width)
	}
	for _, text := range pause {
		writeWrapped(w, "", "        ", text, screenOf(w).width)
	}
	fmt.Fprintf(w, "%s: %s%s from %s to %s\n", api.DoctorReport(v).Shown(), v.Workload, ifCold(v.Cold), v.Source, v.Target)
}

// ifCold returns the word that follows the name of a workload that moves cold.
func ifCold(cold bool) string {
	if cold {
		return " cold"
	}
	return ""
}

// FindingText formats a finding, with its advice.
func FindingText(f workerapi.Finding) string {
	parts := []string{f.Detail}
	if f.Mend != "" {
		parts = append(parts, "→ "+f.Mend)
	}
	return strings.Join(parts, "  ")
}
