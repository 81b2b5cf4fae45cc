package render

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/workload"
)

type (
	// Backups is the schedule of the record's backups, with the newest ones.
	Backups api.Backups
	// Unknown lists what hosts have of workloads that the record lacks.
	Unknown []api.Unknown
	// TakenOver is the result of a takeover.
	TakenOver api.TakenOver
)

// NoRecoveryKey is the warning for a cluster without a recovery key.
const NoRecoveryKey = "this cluster has no recovery key, so its restore points are lost with its coordinators; make one: drover cluster recovery-key FILE"

// LacksRecoveryKey reports whether the cluster has no recovery key. Only a leader says which it has.
func (v Cluster) LacksRecoveryKey() bool {
	return v.Leader != "" && v.RecoveryKey == ""
}

// preparation shows what the cluster has for the loss of its coordinators.
func (v Cluster) preparation(w io.Writer) {
	switch {
	case v.LacksRecoveryKey():
		fmt.Fprintf(w, "\n%s\n", NoRecoveryKey)
	case v.RecoveryKey != "":
		fmt.Fprintln(w)
		Fact(w, "recovery key", string(v.RecoveryKey))
		if v.Backups == nil {
			Fact(w, "backups", "none are scheduled: drover cluster backup --every 1h")
		} else {
			Backups(*v.Backups).WriteText(w)
		}
	}
}

// WriteText implements View.
func (v Backups) WriteText(w io.Writer) {
	if v.Every == 0 {
		fmt.Fprintln(w, "no backups are scheduled; those on the hosts stay")
		return
	}
	keep := "all"
	if len(v.Keep) > 0 {
		keep = v.Keep.String()
	}
	Fact(w, "backups", fmt.Sprintf("every %s to %s, keeping %s", Span(v.Every), cmp.Or(strings.Join(v.To, ", "), "hosts that are yet to be chosen"), keep))
	for _, b := range v.Stored {
		Fact(w, "newest", b.Host+":"+b.Path)
	}
}

// WriteText implements View.
func (v Unknown) WriteText(w io.Writer) {
	if len(v) == 0 {
		fmt.Fprintln(w, "the hosts have nothing that this cluster does not know")
		return
	}
	head, verbose := "SERVICE HOST COPY POINTS NEWEST FROM", screenOf(w).verbose
	if verbose {
		head += " EPOCH"
	}
	var rows [][]string
	for _, u := range v {
		tree, points, newest := OrDash(string(u.State)), "-", "-"
		if u.Frozen {
			tree = "frozen"
		}
		if u.Points > 0 {
			points, newest = strconv.Itoa(u.Points), Clock(u.Newest)
		}
		row := []string{u.Workload, u.Host, tree, points, newest, OrDash(u.Source)}
		if verbose {
			row = append(row, strconv.FormatUint(uint64(u.Epoch), 10))
		}
		rows = append(rows, row)
	}
	Table(w, head, rows)
	fmt.Fprint(w, "\nnext: drover take-over --all --recovery-key FILE --dry-run\n")
}

// WriteText implements View.
func (v TakenOver) WriteText(w io.Writer) {
	is := fmt.Sprintf("%s on %s", v.State, v.Host)
	if v.State == workload.Lost {
		is = "lost, last on " + OrDash(v.Host)
	}
	if v.Points > 0 {
		is += ", " + Plural(v.Points, "restore point")
	}
	if v.Protected {
		is += ", protected"
	}
	switch {
	case v.Already:
		fmt.Fprintf(w, "%s is in the record already: %s\n", v.Workload, is)
	case v.DryRun:
		fmt.Fprintf(w, "would take over %s: %s\n", v.Workload, is)
	default:
		fmt.Fprintf(w, "took over %s: %s\n", v.Workload, is)
	}
	for _, note := range v.Notes {
		fmt.Fprintf(w, "  %s\n", note)
	}
	if v.State == workload.Lost && v.Points > 0 && !v.DryRun {
		fmt.Fprintf(w, "  next: drover recover %s\n", v.Workload)
	}
}
