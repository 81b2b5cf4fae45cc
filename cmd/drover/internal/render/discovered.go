package render

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/rivo/uniseg"

	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// Discovered is the services of hosts that are not workloads.
type Discovered []api.Unmanaged

const (
	// fewFindings is how many findings are printed in full without --verbose.
	fewFindings = 3
	// summaryWidth is the width of a summary that is not written to a terminal.
	summaryWidth = 100
)

// WriteText implements View.
func (v Discovered) WriteText(w io.Writer) {
	var empty, unknown []string
	services, findings := 0, 0
	for _, u := range v {
		if u.Unknown != "" {
			unknown = append(unknown, OneLine(u.Reason().Text))
		} else if len(u.Services) == 0 {
			empty = append(empty, u.Host)
		}
		for _, s := range u.Services {
			services++
			findings += len(s.Why)
		}
	}
	if services > 0 {
		v.writeTable(w)
		if screenOf(w).verbose || findings <= fewFindings {
			v.writeFindings(w)
		} else {
			v.writeSummary(w)
		}
	}
	if len(empty) > 0 {
		fmt.Fprintf(w, "no unmanaged service runs on %s\n", some(empty, 20))
	}
	for _, text := range unknown {
		fmt.Fprintln(w, text)
	}
}

func (v Discovered) writeTable(w io.Writer) {
	var brief, full [][]string
	for _, u := range v {
		for _, s := range u.Services {
			moves, name := OrDash(string(s.Moves)), adoptedAs(s)
			brief = append(brief, []string{u.Host, s.Name, OrDash(briefPorts(s.Ports)), moves, name, OrDash(s.Set)})
			full = append(full, []string{u.Host, s.Name, strconv.Itoa(s.Pid), OrDash(some(s.Ports, 4)), moves, name, OrDash(strings.Join(s.With, ","))})
		}
	}
	if screenOf(w).verbose {
		Table(w, "HOST UNMANAGED PID PORTS MOVES NAME WITH", full)
	} else {
		Table(w, "HOST UNMANAGED PORTS MOVES NAME SET", brief)
	}
}

// briefPorts lists as many ports as fit a narrow column.
func briefPorts(all []string) string {
	const width = len("localhost:65535")
	var ports []string
	for _, port := range all {
		if at, err := netip.ParseAddrPort(port); err == nil && at.Addr().IsLoopback() {
			port = fmt.Sprint("localhost:", at.Port())
		}
		if !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	shown := len(ports)
	for shown > 1 && len(some(ports, shown)) > width {
		shown--
	}
	return some(ports, shown)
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

func (v Discovered) writeFindings(w io.Writer) {
	for _, u := range v {
		for _, s := range u.Services {
			if len(s.Why) > 0 {
				fmt.Fprintf(w, "\n%s on %s\n", s.Name, u.Host)
				Objections(w, s.Why)
			}
		}
	}
	fmt.Fprintln(w)
}

// blocked is a service with the objections to it that drover prepare does not mend.
type blocked struct {
	name       string
	objections []string
}

// findingsSummary is the findings of all hosts, grouped by what to do about them. What members of a set have in common is
// listed for the first.
type findingsSummary struct {
	blocked              []blocked
	stranded             []string // services whose clients need an address that moves
	unprepared           []string // hosts
	objections, warnings int
}

func (v Discovered) summary() (sum findingsSummary) {
	type saying struct{ host, set, service, what string }
	said := map[saying]bool{}
	for _, u := range v {
		for _, s := range u.Services {
			sum.add(u.Host, s, func(what string) bool {
				key := saying{host: u.Host, set: s.Set, what: what}
				if s.Set == "" {
					key.service = s.Name
				}
				isNew := !said[key]
				said[key] = true
				return isNew
			})
		}
	}
	return sum
}

// add counts a service's findings. isNew notes that something is said of its set, and reports whether that is the first time.
func (sum *findingsSummary) add(host string, s api.Service, isNew func(what string) bool) {
	own := blocked{name: s.Name + " on " + host}
	if s.Spec != nil {
		own.name = s.Spec.Name
	}
	for _, f := range s.Why {
		if f.Verdict == workerapi.NoGo {
			sum.objections++
		} else {
			sum.warnings++
		}
		switch {
		case f.Code == errs.Unprepared:
			if !slices.Contains(sum.unprepared, f.Host) {
				sum.unprepared = append(sum.unprepared, f.Host)
			}
		case (f.Strands || f.Code == errs.PortsStay) && s.Adoptable():
			if isNew("it needs an address") {
				sum.stranded = append(sum.stranded, own.name)
			}
		case f.Verdict == workerapi.NoGo && isNew(f.Detail):
			own.objections = append(own.objections, f.Detail)
		}
	}
	if len(own.objections) > 0 {
		sum.blocked = append(sum.blocked, own)
	}
}

// writeSummary writes a line for each service that has an obstacle, and what mends many findings at once.
func (v Discovered) writeSummary(w io.Writer) {
	sum := v.summary()
	sum.writeObstacles(w)
	fmt.Fprintln(w)
	if len(sum.stranded) > 0 {
		fmt.Fprintf(w, "clients lose %s in a move, unless an address moves along\n", some(sum.stranded, 3))
		fmt.Fprintf(w, "  → drover adopt --all --address %s=ADDRESS/PREFIX\n", sum.stranded[0])
	}
	for _, host := range sum.unprepared {
		fmt.Fprintf(w, "%s lacks packages, users or files that they need → once they are adopted: drover prepare %[1]s\n", host)
	}
	host := ""
	if len(v) == 1 {
		host = " " + v[0].Host
	}
	fmt.Fprintf(w, "%s and %s in all, each with its fix: drover discover%s --verbose\n", Plural(sum.objections, "objection"), Plural(sum.warnings, "warning"), host)
}

func (sum findingsSummary) writeObstacles(w io.Writer) {
	const head = "NOT-LIVE"
	if len(sum.blocked) == 0 {
		return
	}
	nameWidth := len(head)
	for _, m := range sum.blocked {
		nameWidth = max(nameWidth, uniseg.StringWidth(m.name))
	}
	room := max(cmp.Or(screenOf(w).width, summaryWidth)-nameWidth-gap, narrowest)
	var rows [][]string
	for _, m := range sum.blocked {
		more := ""
		if len(m.objections) > 1 {
			more = fmt.Sprintf(" (+%d)", len(m.objections)-1)
		}
		rows = append(rows, []string{m.name, shortened(OneLine(m.objections[0]), room-len(more)) + more})
	}
	fmt.Fprintln(w)
	Table(w, head+" BECAUSE", rows)
}

// shortened returns text, or as many of its words as fit the width with an ellipsis.
func shortened(text string, width int) string {
	if uniseg.StringWidth(text) <= width {
		return text
	}
	return Wrap(text, width-2)[0] + " …"
}
