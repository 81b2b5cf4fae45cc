package render

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

type (
	// Discovered is the services of hosts that are not workloads.
	Discovered []api.Unmanaged
	// UnmanagedRules is the cluster's rules for them.
	UnmanagedRules api.UnmanagedRules
)

// HostAndServices is a host in full, with what runs there besides its workloads.
type HostAndServices struct {
	Host
	Unmanaged api.Unmanaged `json:"unmanaged"`
}

// WriteText implements View.
func (v HostAndServices) WriteText(w io.Writer) {
	v.Host.WriteText(w)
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

// WriteText implements View.
func (v Discovered) WriteText(w io.Writer) {
	var rows [][]string
	var empty []string
	for _, u := range v {
		if u.Unknown == "" && len(u.Services) == 0 {
			empty = append(empty, u.Host)
		}
		for _, s := range u.Services {
			rows = append(rows, []string{
				u.Host, s.Name, strconv.Itoa(s.Pid), OrDash(some(s.Ports, 4)), OrDash(string(s.Moves)), adoptedAs(s), OrDash(strings.Join(s.With, ",")),
			})
		}
	}
	if len(rows) > 0 {
		Table(w, "HOST UNMANAGED PID PORTS MOVES NAME WITH", rows)
	}
	for _, u := range v {
		for _, s := range u.Services {
			if len(s.Why) > 0 {
				fmt.Fprintf(w, "\n%s on %s\n", s.Name, u.Host)
				Objections(w, s.Why)
			}
		}
	}
	if len(rows) > 0 && (len(empty) > 0 || slices.ContainsFunc(v, func(u api.Unmanaged) bool { return u.Unknown != "" })) {
		fmt.Fprintln(w)
	}
	if len(empty) > 0 {
		fmt.Fprintf(w, "no unmanaged service runs on %s\n", some(empty, 20))
	}
	for _, u := range v {
		if u.Unknown != "" {
			fmt.Fprintln(w, OneLine(u.Reason().Text))
		}
	}
}

// Objections writes the doctor's findings, indented, each with its advice.
func Objections(w io.Writer, all []workerapi.Finding) {
	for _, f := range all {
		IndentedReason(w, "  ", reason.Reason{Text: fmt.Sprintf("%s, %s on %s: %s", f.Shown(), f.Check, f.Host, f.Detail), Command: f.Mend})
	}
}

func adoptedAs(s api.Service) string {
	switch {
	case s.Own:
		return "(the host's)"
	case s.Kept:
		return "(kept)"
	case s.Spec == nil:
		return "-"
	}
	return s.Spec.Name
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
