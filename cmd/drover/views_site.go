package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"drover/coordinator/api"
)

// The states of a workload during a site's recovery.
const (
	siteWaiting     = "waiting"
	siteRecovering  = "recovering"
	siteAsked       = "asked" // it is being probed
	siteWorks       = "works"
	siteFailed      = "failed"
	siteSkipped     = "not begun"
	siteInterrupted = "interrupted"
)

// siteResult is the result of recovering one workload of a site.
type siteResult struct {
	Group    string        `json:"group"`
	Workload string        `json:"workload"`
	State    string        `json:"state"`
	Host     string        `json:"host,omitempty"`
	Point    time.Time     `json:"point,omitzero"`    // the restore point that was used
	Already  bool          `json:"already,omitempty"` // it ran before this command
	Took     time.Duration `json:"took_ns,omitempty"` // until it worked or failed
	Waits    string        `json:"waits,omitempty"`   // what it is waiting for
	Error    string        `json:"error,omitempty"`
	Next     string        `json:"next,omitempty"`
}

// skip records that a workload was not started, because an earlier group failed or the command was interrupted.
func (r *siteResult) skip(group string) {
	if r.State = siteInterrupted; group != "" {
		r.State, r.Error = siteSkipped, "group "+group+" does not work"
	}
}

type siteView []siteResult

func (v siteView) count(state string) (n int) {
	for _, r := range v {
		if r.State == state {
			n++
		}
	}
	return n
}

func (v siteView) text(w io.Writer) {
	var rows [][]string
	for _, r := range v {
		result := r.State
		if r.State == siteWorks && r.Already {
			result = "ran already"
		}
		took := "-"
		if r.Took > 0 {
			took = span(r.Took)
		}
		rows = append(rows, []string{r.Group, r.Workload, result, orDash(r.Host), orDash(clock(r.Point)), took})
	}
	table(w, "GROUP WORKLOAD RESULT HOST POINT TOOK", rows)
	for _, r := range v {
		if r.State != siteFailed {
			continue
		}
		fmt.Fprintf(w, "\n%s: %s\n", r.Workload, r.Error)
		if r.Next != "" {
			fmt.Fprintf(w, "  → %s\n", r.Next)
		}
	}
}

// siteProgress is a site's recovery in progress: the latest change, and the state of all workloads.
type siteProgress struct {
	last siteResult
	all  siteView
}

// MarshalJSON encodes only the latest change.
func (v siteProgress) MarshalJSON() ([]byte, error) { return json.Marshal(v.last) }

func (v siteProgress) text(w io.Writer) { fmt.Fprintln(w, v.line()) }
func (v siteProgress) stage() string    { return v.last.Workload + " " + v.last.State }
func (v siteProgress) line() string     { return time.Now().Format("15:04:05") + "  " + siteLine(v.last) }

func siteLine(r siteResult) string {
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

func (v siteProgress) block() []string {
	lines := []string{fmt.Sprintf("%d of %s work", v.all.count(siteWorks), plural(len(v.all), "workload"))}
	for _, r := range v.all {
		if len(lines) > shown {
			return append(lines, fmt.Sprintf("  … %d in all", len(v.all)))
		}
		if r.State != siteWorks || len(v.all) <= shown {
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
