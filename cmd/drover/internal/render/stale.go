package render

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"drover/coordinator/api"
)

// staleness writes which workloads a maintenance has found with replaced files, and what has become of them.
func staleness(w io.Writer, s *api.Staleness) {
	if s == nil {
		return
	}
	fmt.Fprintln(w)
	var rows [][]string
	for _, l := range s.Workloads {
		rows = append(rows, []string{l.Name, l.Host, strings.Join(l.Files, ","), strings.TrimSuffix(string(l.Step)+": "+OneLine(l.Why), ": ")})
	}
	if len(rows) > 0 {
		Table(w, "SERVICE HOST REPLACED STATE", rows)
	} else if len(s.Unknown) == 0 {
		fmt.Fprintln(w, "no service on these hosts maps a replaced file")
	}
	if slices.ContainsFunc(s.Workloads, func(l api.StaleWorkload) bool { return l.Step == api.StaleLeft && l.Why == "" }) {
		fmt.Fprintln(w, "a stale service runs its old code until you restart it: drover restart SERVICE")
	}
	if len(s.Unknown) > 0 {
		fmt.Fprintf(w, "it is not known which services map replaced files on %s\n", some(s.Unknown, 20))
	}
}

// staleColumn adds a column to a table of workloads if any of them maps replaced files.
func staleColumn(head string, rows [][]string, all []api.Workload) string {
	if !slices.ContainsFunc(all, func(l api.Workload) bool { return len(l.Status.Stale) > 0 }) {
		return head
	}
	for i, l := range all {
		files := OrDash(strings.Join(l.Status.Stale[:min(2, len(l.Status.Stale))], ","))
		if len(l.Status.Stale) > 2 {
			files += ",…"
		}
		rows[i] = append(rows[i], files)
	}
	return head + " STALE"
}
