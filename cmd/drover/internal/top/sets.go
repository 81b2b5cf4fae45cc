package top

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/views"
)

// memberLines is how much of each member's output the details of a set have.
const memberLines = 5

// rowName names a workload, or a set with the number of its members.
func rowName(name, set string, members []string) string {
	if len(members) == 0 {
		return name
	}
	return fmt.Sprintf("set/%s (%d)", cmp.Or(set, name), len(members))
}

// writeSet writes the details of an overview about a set.
func writeSet(w io.Writer, name string, o api.Overview) {
	for _, row := range o.Workloads {
		fmt.Fprintf(w, "set %s: %s on %s\n", name, row.State.Text(row.End), row.Host)
	}
	for _, p := range o.Details.Problems {
		fmt.Fprintln(w, strings.TrimSuffix(fmt.Sprintf("%s: %s: %s\n  → %s", p.Code, p.Name, p.Text, p.Command), "\n  → "))
	}
	members, jobs := table{head: "SERVICE STATE MEMORY ADDRESS ADOPTED"}, table{head: "OF JOB"}
	for _, m := range o.Details.Members {
		members.rows = append(members.rows, tableRow{cells: []string{m.Name, m.State.Text(m.End), render.BytesOf(m.Memory), render.OrDash(m.Address), m.Adopted}})
		for _, job := range m.Jobs {
			jobs.rows = append(jobs.rows, tableRow{cells: []string{m.Name, job}})
		}
	}
	fmt.Fprintln(w)
	writeTables(w, members, jobs, movesTable(&o))
}

func writeWarnings(w io.Writer, d *api.Details) {
	if len(d.Warnings) > 0 {
		fmt.Fprintln(w, "\nAT THE LAST MOVE")
	}
	for _, one := range d.Warnings {
		fmt.Fprintln(w, render.WarningText(one))
	}
}

// logs remembers the latest output of a workload or set for a while, because a host starts a program to read a journal.
type logs struct {
	at      time.Time
	subject api.Subject
	text    string
}

func (l *logs) of(ctx context.Context, c api.Coordinator, subject api.Subject, members []api.WorkloadRow) string {
	if l.subject == subject && time.Since(l.at) < time.Duration(len(members))*refresh {
		return l.text
	}
	texts := make([]string, len(members))
	var all sync.WaitGroup
	for i, m := range members {
		all.Go(func() {
			output, err := views.Output(ctx, c, m.Name, max(memberLines, outputLines/len(members)))
			if err != nil {
				output = err.Error()
			}
			if output != "" {
				texts[i] = fmt.Sprintf("\nLATEST OUTPUT OF %s\n%s\n", m.Name, strings.TrimSuffix(output, "\n"))
			}
		})
	}
	all.Wait()
	*l = logs{time.Now(), subject, strings.Join(texts, "")}
	return l.text
}
