package render

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// UnmanagedRules is the cluster's rules for services that are not workloads.
type UnmanagedRules api.UnmanagedRules

// HostAndServices is a host in full, with what runs there besides its workloads.
type HostAndServices struct {
	Host
	Unmanaged api.Unmanaged `json:"unmanaged"`
	// Local is nil if the host has not listed its local state in time.
	Local *api.LocalSummary `json:"local,omitempty"`
}

// WriteText implements View.
func (v HostAndServices) WriteText(w io.Writer) {
	v.Host.WriteText(w)
	writeLocalSummary(w, v.Name, v.Local)
	switch u := v.Unmanaged; {
	case u.Unknown != "":
		Fact(w, "unmanaged", "not known: "+OneLine(u.Unknown))
	case len(u.Services) == 0:
		Fact(w, "unmanaged", "none")
	default:
		fmt.Fprintln(w)
		Discovered{u}.WriteText(w)
	}
}

// Objections writes the doctor's findings, indented, each with its advice.
func Objections(w io.Writer, all []workerapi.Finding) {
	for _, f := range all {
		IndentedReason(w, "  ", reason.Reason{Text: fmt.Sprintf("%s, %s on %s: %s", f.Shown(), f.Check, f.Host, f.Detail), Command: f.Mend})
	}
}

// some joins the first few of a list.
func some(all []string, most int) string {
	if len(all) > most {
		return fmt.Sprintf("%s,+%d", strings.Join(all[:most], ","), len(all)-most)
	}
	return strings.Join(all, ",")
}

// LeftBehind writes what goes down with hosts besides their workloads, but for the reasons that were said already.
func LeftBehind(w io.Writer, all []api.Unmanaged, said []reason.Reason) {
	for _, u := range all {
		if why := u.Reason(); why.Code != "" && !slices.ContainsFunc(said, func(r reason.Reason) bool { return r.Text == why.Text }) {
			Fact(w, "warning", OneLine(why.Text))
			Fact(w, "next", why.Command)
		}
		if kept := u.Names(true); len(kept) > 0 {
			Fact(w, "kept", strings.Join(kept, ", ")+" may go down with "+u.Host)
		}
	}
}

// WriteText implements View.
func (v UnmanagedRules) WriteText(w io.Writer) {
	if v.Refuse {
		Fact(w, "unmanaged", "refuse: drain, maintain and ok-to-stop fail for a host with such a service")
	} else {
		Fact(w, "unmanaged", "warn: drain, maintain and ok-to-stop name such services, and go on")
	}
	for line := range slices.Chunk(v.Builtin, 8) {
		Fact(w, "built in", strings.Join(line, " "))
	}
	Fact(w, "also own", strings.Join(v.Own, " "))
	Fact(w, "not own", strings.Join(v.NotOwn, " "))
	for _, host := range slices.Sorted(maps.Keys(v.Kept)) {
		Fact(w, "kept", "on "+host+": "+strings.Join(v.Kept[host], " "))
	}
}
