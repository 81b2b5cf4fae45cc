package render

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"drover/coordinator/api"
)

// Site is the results of a site's recovery.
type Site []api.SiteResult

// Count returns how many workloads are in a state.
func (v Site) Count(state string) (n int) {
	for _, r := range v {
		if r.State == state {
			n++
		}
	}
	return n
}

// WriteText implements View.
func (v Site) WriteText(w io.Writer) {
	var rows [][]string
	for _, r := range v {
		result := r.State
		if r.State == api.SiteWorks && r.Already {
			result = "ran already"
		}
		took := "-"
		if r.Took > 0 {
			took = Span(r.Took)
		}
		rows = append(rows, []string{r.Group, r.Workload, result, OrDash(r.Host), OrDash(Clock(r.Point)), took})
	}
	Table(w, "GROUP SERVICE RESULT HOST POINT TOOK", rows)
	for _, r := range v {
		for note := range strings.Lines(r.Notes) {
			fmt.Fprintf(w, "note: %s: %s\n", r.Workload, strings.TrimSpace(note))
		}
		if r.State != api.SiteFailed {
			continue
		}
		fmt.Fprintf(w, "\n%s: %s\n", r.Workload, r.Error)
		if r.Next != "" {
			fmt.Fprintf(w, "  → %s\n", r.Next)
		}
	}
}

// SiteProgress is a site's recovery in progress: the latest change, and the state of all workloads.
type SiteProgress struct {
	Last api.SiteResult
	All  Site
}

// MarshalJSON encodes only the latest change.
func (v SiteProgress) MarshalJSON() ([]byte, error) { return json.Marshal(v.Last) }

// WriteText implements View.
func (v SiteProgress) WriteText(w io.Writer) { fmt.Fprintln(w, v.line()) }
func (v SiteProgress) stage() string         { return v.Last.Workload + " " + v.Last.State }
func (v SiteProgress) line() string          { return time.Now().Format("15:04:05") + "  " + siteLine(v.Last) }

func siteLine(r api.SiteResult) string {
	line := r.Group + "  " + r.Workload + "  " + r.State
	if r.Host != "" {
		line += " on " + r.Host
	}
	switch {
	case r.Waits != "":
		line += ": " + r.Waits
	case r.Error != "":
		line += ": " + r.Error
	}
	return line
}

func (v SiteProgress) block() []string {
	lines := []string{fmt.Sprintf("%d of %s work", v.All.Count(api.SiteWorks), Plural(len(v.All), "service"))}
	for _, r := range v.All {
		if len(lines) > shown {
			return append(lines, fmt.Sprintf("  … %d in all", len(v.All)))
		}
		if r.State != api.SiteWorks || len(v.All) <= shown {
			lines = append(lines, "  "+siteLine(r))
		}
	}
	return lines
}

// siteText names the groups of a site with their workloads.
func siteText(groups []api.Group) string {
	var out []string
	for _, g := range groups {
		out = append(out, g.Name+" ("+strings.Join(api.Members([]api.Group{g}), ", ")+")")
	}
	return strings.Join(out, ", then ")
}
