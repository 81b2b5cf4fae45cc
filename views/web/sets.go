package web

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/views"
)

func about(kind api.Kind) func(*page) {
	return func(p *page) {
		p.Query = api.OverviewQuery{Rows: 20, Sets: kind == api.KindSet, About: api.Subject{Kind: kind, Name: p.Name}}
	}
}

type setDetail struct {
	api.WorkloadRow // of the members on one host

	Protected int
	Logs      []memberLog
}

func readSet(ctx context.Context, c api.Calls, p *page) (any, error) {
	if p.Details == nil || len(p.Workloads) == 0 {
		return nil, errs.New(errs.NotFound, "no set is called %.100q", p.Name)
	}
	d := setDetail{WorkloadRow: slices.MaxFunc(p.Workloads, func(a, b api.WorkloadRow) int { return len(a.Members) - len(b.Members) })}
	mover := "" // the running member through which the set is moved
	for _, m := range p.Details.Members {
		if m.State == workload.Running && m.Host == d.Host && (mover == "" || m.Address != "") {
			mover = m.Name
		}
		d.Project = cmp.Or(d.Project, m.Project)
		if m.Every > 0 {
			d.Protected++
		}
	}
	if mover != "" && d.Migration == "" {
		p.Buttons = p.Offer(api.KindWorkload, mover, "migrate")
	}
	p.Buttons = append(p.Buttons, p.Offer(api.KindSet, p.Name, setActions(p.Details.Members)...)...)
	d.Logs = latestLogs(ctx, c, p, p.Details.Members...)
	return d, readOpenOperations(ctx, p, api.Subject{Kind: api.KindSet, Name: p.Name})
}

// memberLog is the end of a workload's output, or why that is not known.
type memberLog struct {
	Name, Text string
	Err        error
}

// latestLogs asks for the last lines of each workload whose host answers.
func latestLogs(ctx context.Context, c api.Calls, p *page, of ...api.WorkloadRow) []memberLog {
	of = slices.DeleteFunc(slices.Clone(first(api.MaxSet, of)), func(w api.WorkloadRow) bool { return w.State == workload.Silent || w.End.IsCarried() })
	logs := make([]memberLog, len(of))
	var all sync.WaitGroup
	for i, w := range of {
		all.Go(func() {
			logs[i] = recall(p.recent, "log/"+w.Name, time.Duration(5+len(of))*time.Second, func() memberLog {
				text, err := views.Output(context.WithoutCancel(ctx), c, w.Name, 5)
				return memberLog{w.Name, text[max(0, len(text)-2000):], err}
			})
		})
	}
	all.Wait()
	return logs
}

// setNames maps workloads to their sets.
type setNames map[string]string

// setsIn returns the sets among the first thousand rows of the fleet, and among moves. In a larger fleet, the members of
// other sets keep their own rows in a plan until they move.
func setsIn(ctx context.Context, c api.Calls, p *page) setNames {
	rows := recall(p.recent, "sets", 10*time.Second, func() []api.WorkloadRow {
		o, _ := c.Overview(ctx, api.OverviewQuery{Sets: true, Rows: 1000}) // without it, each member has a row
		return o.Workloads
	})
	sets := setNames{}
	for _, w := range rows {
		for _, name := range w.Members {
			sets[name] = w.Set
		}
	}
	for _, m := range p.Moves {
		for _, name := range m.Members {
			sets[name] = m.Set
		}
	}
	return sets
}

// joined is a row about one workload, or about Members of a set that fare alike.
type joined[T any] struct {
	Row     T
	Set     string
	Members []string
}

// joinSets joins the rows of a set's members that have the same fate. merge adds a further member's row to the first.
func joinSets[T any](sets setNames, rows []T, describe func(T) (name, fate string), merge func(*T, T)) (out []joined[T]) {
	at := map[[2]string]int{}
	for _, row := range rows {
		name, fate := describe(row)
		key := [2]string{sets[name], fate}
		if i, seen := at[key]; seen && sets[name] != "" {
			out[i].Set, out[i].Members = sets[name], append(out[i].Members, name)
			merge(&out[i].Row, row)
			continue
		}
		at[key], out = len(out), append(out, joined[T]{Row: row, Members: []string{name}})
	}
	return out
}

func (s setNames) items(all []api.PlanResult) []joined[api.PlanResult] {
	return joinSets(s, all, func(r api.PlanResult) (string, string) {
		return r.Workload, fmt.Sprintln(r.State, r.From, r.To, r.Options.IsCold())
	},
		func(sum *api.PlanResult, r api.PlanResult) { sum.Reasons = slices.Concat(sum.Reasons, r.Reasons) })
}

func (s setNames) ways(all []api.MaintenanceMove) []joined[api.MaintenanceMove] {
	return joinSets(s, all, func(m api.MaintenanceMove) (string, string) {
		return m.Workload, fmt.Sprintln(m.Wave, m.From, m.To, m.Way, m.Why.Text)
	}, func(sum *api.MaintenanceMove, m api.MaintenanceMove) {
		sum.Pause, sum.Measured = max(sum.Pause, m.Pause), sum.Measured && m.Measured
	})
}
