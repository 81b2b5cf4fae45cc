package render

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// localRows is how many items a list has without --verbose, so that it fits a screen.
const localRows = 24

// Local is a host's local state.
type Local api.Local

// WriteText implements View.
func (v Local) WriteText(w io.Writer) {
	if screenOf(w).verbose {
		v.writeAll(w)
	} else {
		v.writeUrgent(w)
	}
	if len(v.Silent) > 0 {
		Fact(w, "warning", "no answer from "+some(v.Silent, 5)+", which may have some of this")
	}
	i := slices.IndexFunc(v.Items, func(item api.LocalItem) bool { return item.NeedsDecision })
	if i < 0 {
		return
	}
	name := workload.ShellWord(v.Items[i].Name)
	if v.Items[i].Fate == workerapi.Undecided {
		Fact(w, "next", fmt.Sprintf("to have it in moves and restore points: drover decide %s --take %s", v.Host, name))
	} else {
		Fact(w, "next", fmt.Sprintf("before %s is removed, copy what you need, or adopt and drain the services that use it", v.Host))
	}
	if slices.ContainsFunc(v.Items, func(item api.LocalItem) bool { return item.NeedsDecision && item.Kind == workerapi.LocalJob }) {
		Fact(w, "next", "a job moves, and is protected, with a service of its host: drover update SERVICE --job /etc/cron.d/NAME")
	}
	Fact(w, "next", fmt.Sprintf("what may be lost with the host: drover decide %s --stay PATH, or --stay-all", v.Host))
}

func (v Local) writeAll(w io.Writer) {
	var rows [][]string
	for _, item := range v.Items {
		where := OrDash(item.Elsewhere)
		if item.OnlyHere {
			where = "nowhere"
		}
		rows = append(rows, []string{string(item.Kind), item.Name, sizeOfItem(item), string(item.Fate), where, whyOf(item)})
	}
	Table(w, "KIND NAME SIZE FATE ELSEWHERE WHY", rows)
	fmt.Fprintln(w)
	writeAmounts(w, v.LocalSummary)
}

// writeUrgent writes the first of the items that need a decision or are only here. The leader has sorted them.
func (v Local) writeUrgent(w io.Writer) {
	var open, carried []api.LocalItem
	for _, item := range v.Items {
		switch {
		case item.NeedsDecision:
			open = append(open, item)
		case item.OnlyHere:
			carried = append(carried, item)
		}
	}
	if len(open)+len(carried) == 0 {
		fmt.Fprintf(w, "nothing exists only on %s, and nothing needs a decision\n", v.Host)
	}
	room := localRows
	if len(open) > 0 {
		fmt.Fprintf(w, "needs a decision: %s\n", amountOf(totalOf(open)))
		room -= writeItems(w, open, room-min(len(carried), localRows/4))
	}
	if len(carried) > 0 {
		fmt.Fprintf(w, "only on %s, and goes with its services: %s\n", v.Host, amountOf(totalOf(carried)))
		writeItems(w, carried, room)
	}
	if v.Left.Items > 0 {
		Fact(w, "stays", fmt.Sprintf("%s; drover decide %s lists the decisions", amountOf(v.Left), v.Host))
	}
}

// writeItems writes a table of at most so many items, and returns its number of rows. Packages share a row, since there can
// be hundreds.
func writeItems(w io.Writer, items []api.LocalItem, most int) int {
	var rows [][]string
	var packages []string
	for _, item := range items {
		switch item.Kind {
		case workerapi.LocalPackage:
			packages = append(packages, item.Name)
		case workerapi.LocalFile:
			rows = append(rows, []string{item.Name, sizeOfItem(item), string(item.Fate), whyOf(item)})
		default:
			rows = append(rows, []string{string(item.Kind) + " " + item.Name, "-", string(item.Fate), whyOf(item)})
		}
	}
	hidden := max(0, len(rows)-most)
	rows = rows[:len(rows)-hidden]
	if len(packages) > 0 {
		rows = append(rows, []string{Plural(len(packages), "package"), "-", "-", some(packages, 6)})
	}
	Table(w, "NAME SIZE FATE WHY", rows)
	if hidden > 0 {
		fmt.Fprintf(w, "and %d more, which --verbose lists\n", hidden)
	}
	fmt.Fprintln(w)
	return len(rows)
}

func sizeOfItem(item api.LocalItem) string {
	if item.Kind != workerapi.LocalFile {
		return "-"
	}
	return BytesOf(item.Bytes)
}

func whyOf(item api.LocalItem) string {
	if item.Why != "" {
		return item.Why
	}
	return OrDash(strings.Join(item.Services, ", "))
}

func totalOf(items []api.LocalItem) (total api.LocalAmount) {
	for _, item := range items {
		total.Add(item)
	}
	return total
}

// amountOf returns text like "3 items, 1.2 GB".
func amountOf(a api.LocalAmount) string {
	if a.Items == 0 {
		return "nothing"
	}
	return Plural(a.Items, "item") + ", " + BytesOf(a.Bytes)
}

func writeAmounts(w io.Writer, s api.LocalSummary) {
	Fact(w, "only here", amountOf(s.OnlyHere))
	if s.NeedsDecision.Items > 0 {
		Fact(w, "to decide", amountOf(s.NeedsDecision))
	}
	if s.Left.Items > 0 {
		Fact(w, "stays", amountOf(s.Left))
	}
}

// writeLocalSummary writes a host's totals. s is nil if they are not known.
func writeLocalSummary(w io.Writer, host string, s *api.LocalSummary) {
	if s == nil {
		Fact(w, "only here", "not known now; drover list local "+host+" waits for the list")
		return
	}
	writeAmounts(w, *s)
	if s.OnlyHere.Items+s.NeedsDecision.Items > 0 {
		Fact(w, "the list", "drover list local "+host)
	}
}

// Decisions are an operator's decisions about a host's local state.
type Decisions struct {
	Host string `json:"host"`
	workerapi.LocalDecisions
}

// WriteText implements View.
func (v Decisions) WriteText(w io.Writer) {
	if len(v.Stay)+len(v.Take) == 0 {
		None(w, "decisions for "+v.Host, "drover list local "+v.Host+" shows what needs one")
		return
	}
	var rows [][]string
	for _, name := range v.Take {
		rows = append(rows, []string{"take", name})
	}
	for _, name := range v.Stay {
		rows = append(rows, []string{"stay", name})
	}
	Table(w, "DECISION NAME", rows)
}
