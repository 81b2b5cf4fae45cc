package render

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// Missing is what a host lacks.
type Missing []workerapi.Missing

// WriteText implements View.
func (v Missing) WriteText(w io.Writer) {
	var rows [][]string
	for _, m := range v {
		rows = append(rows, []string{string(m.Kind), m.Name, cmp.Or(strings.Join(m.Workloads, ","), "-"), cmp.Or(m.Detail, "-")})
	}
	if len(rows) > 0 {
		Table(w, "KIND NAME SERVICES DETAIL", rows)
	}
}

// Preparation is the result of drover prepare. Its text follows that of Missing.
type Preparation struct {
	api.Preparation
	DryRun bool `json:"dry_run,omitempty"`
}

// WriteText implements View.
func (v Preparation) WriteText(w io.Writer) {
	for _, note := range v.Notes {
		fmt.Fprintln(w, "note:", note)
	}
	for _, why := range v.Unknown {
		fmt.Fprintln(w, "not known:", why)
	}
	blocked := slices.ContainsFunc(v.Left, func(m workerapi.Missing) bool { return m.Blocks })
	byHand := slices.DeleteFunc(slices.Clone(v.Left), func(m workerapi.Missing) bool { return m.ByHand == "" && (v.DryRun || blocked) })
	for i, m := range byHand {
		fmt.Fprintln(w, strings.TrimSuffix(fmt.Sprintf("left: %s %s: %s", m.Kind, m.Name, m.Detail), ": "))
		if m.ByHand != "" && (i+1 == len(byHand) || byHand[i+1].ByHand != m.ByHand) {
			fmt.Fprintln(w, "  →", m.ByHand)
		}
	}
	switch {
	case len(v.Left) > 0 && (v.DryRun || blocked):
		fmt.Fprintf(w, "nothing was installed on %s\n", v.Host)
	case len(v.Left) > 0:
	case len(v.Workloads) > 0:
		fmt.Fprintf(w, "%s has the packages, users and files of %s\n", v.Host, strings.Join(v.Workloads, ", "))
	case len(v.Unknown) == 0:
		fmt.Fprintf(w, "there is no service of another host to prepare %s for\n", v.Host)
	}
}
