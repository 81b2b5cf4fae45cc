package web

import (
	"context"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/views"
)

// route is one kind of page. Every page begins with an overview.
type route struct {
	path, template, section, title string

	narrow func(*page)                                          // chooses the overview's rows
	read   func(context.Context, api.Calls, *page) (any, error) // returns page.Detail
}

var routes = []route{
	{"{$}", "overview", "./", "Overview", func(p *page) { p.Query = api.OverviewQuery{Rows: 48, Sets: true} }, readOverview},
	{"health", "health", "health", "Health", func(p *page) { p.Query.Rows = 20 }, nil},
	{"hosts", "hosts", "hosts", "Hosts", nil, nil},
	{"host/{name}", "host", "hosts", "Host", func(p *page) { p.Query.Host = p.Name }, readHost},
	{"unmanaged/{name}", "unmanaged", "hosts", "Unmanaged services of", oneRow, readUnmanaged},
	{"workloads", "workloads", "workloads", "Services", nil, nil},
	{"workload/{name}", "workload", "workloads", "Service", about(api.KindWorkload), readWorkload},
	{"set/{name}", "set", "workloads", "Set", about(api.KindSet), readSet},
	{"logs/{name}", "logs", "workloads", "Log of", oneRow, readOutput},
	{"migrations", "migrations", "migrations", "Moves", upToPage, cutToPage},
	{"migration/{name}", "migration", "migrations", "Move", oneRow, readMigration},
	{"plans", "plans", "plans", "Plans", nil, readPlans},
	{"plan/{name}", "plan", "plans", "Plan", byName, readPlan},
	{"maintenance/{name}", "maintenance", "plans", "Maintenance", byName, readMaintenance},
	{"operation/{name}", "operation", "activity", "Operation", oneRow, readOperation},
	{"points", "points", "points", "Restore points", func(p *page) { p.Query.Protected, p.Query.Sets = true, false }, nil},
	{"drills", "drills", "drills", "Drills", oneRow, readDrills},
	{"activity", "activity", "activity", "Activity", withAudit, readActivity},
	{"networks", "networks", "networks", "Networks", oneRow, readNetworks},
}

func oneRow(p *page) { p.Query.Rows = 1 }
func byName(p *page) { p.Query.Match = p.Name }

// upToPage and cutToPage page through moves, which an overview lists only from their first row.
func upToPage(p *page) { p.Query.Rows += p.Query.Offset }

func cutToPage(_ context.Context, _ api.Calls, p *page) (any, error) {
	p.Moves = window(p, p.Moves)
	return nil, nil
}

func readOverview(ctx context.Context, _ api.Calls, p *page) (any, error) {
	return nil, readOpenOperations(ctx, p)
}

// forgetUnmeasured clears the figures of silent hosts and their workloads. The last ones would pass for present ones.
func forgetUnmeasured(o *api.Overview) {
	for i, h := range o.Hosts {
		if h.State != "up" {
			h.CPUs, h.Load1, h.MemoryFree, h.MemoryTotal, h.DiskFree = 0, 0, 0, 0, 0
			o.Hosts[i] = h
		}
	}
	forget := func(rows []api.WorkloadRow) {
		for i, w := range rows {
			if w.State == workload.Silent {
				rows[i].Memory, rows[i].CPU = 0, 0
			}
		}
	}
	forget(o.Workloads)
	if o.Details != nil {
		forget(o.Details.Members)
	}
}

// menuEntry is a section of the page.
type menuEntry struct {
	Path, Title string
	Key         int
}

func menu() (all []menuEntry) {
	for _, r := range routes {
		if !strings.Contains(r.path, "{name}") {
			all = append(all, menuEntry{r.section, r.title, len(all) + 1})
		}
	}
	return all
}

// window returns the page's part of a list that the coordinator sends whole. It slows the refresh down for a long one.
func window[T any](p *page, all []T) []T {
	p.Every = min(1+len(all)/500, 10)
	return first(pageRows, all[min(p.Offset, len(all)):])
}

func first[T any](n int, all []T) []T { return all[:min(n, len(all))] }

func readHost(ctx context.Context, c api.Calls, p *page) (any, error) {
	hosts := p.Hosts
	if len(hosts) == 0 { // the offset or the filter that is meant for its workloads has hidden it
		o, err := c.Overview(ctx, api.OverviewQuery{Rows: 1, Host: p.Name})
		if err != nil {
			return nil, err
		}
		forgetUnmeasured(&o)
		hosts = o.Hosts
	}
	if len(hosts) == 0 {
		return nil, errs.New(errs.NotFound, "no host is called %.100q", p.Name)
	}
	p.Moves = first(20, p.Moves)
	d := hostDetail{HostRow: hosts[0], Unmanaged: api.Unmanaged{Unknown: "the host does not answer"}}
	if d.State == "up" {
		d.Unmanaged = recall(p.recent, "unmanaged/"+p.Name, 10*time.Second, func() api.Unmanaged {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 4*time.Second)
			defer cancel()
			all, err := c.Unmanaged(ctx, api.UnmanagedQuery{Hosts: []string{p.Name}})
			if err != nil {
				return api.Unmanaged{Unknown: err.Error()}
			}
			return append(all, d.Unmanaged)[0]
		})
		d.Local = recall(p.recent, "local/"+p.Name, 10*time.Second, func() *api.LocalSummary {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
			defer cancel()
			summary, err := c.LocalSummary(ctx, p.Name)
			if err != nil {
				return nil
			}
			return &summary
		})
	}
	p.Buttons = hostButtons(p, d.HostRow)
	return d, readOpenOperations(ctx, p, api.Subject{Kind: api.KindHost, Name: p.Name})
}

func hostButtons(p *page, h api.HostRow) []button {
	isUp := h.State == "up"
	hasLost := slices.ContainsFunc(p.Workloads, func(w api.WorkloadRow) bool { return isGone(w.State) && !w.Point.IsZero() })
	buttons := p.Offer(api.KindHost, h.Name, fitting(map[string]bool{
		"cordon":   !h.Cordoned,
		"uncordon": h.Cordoned,
		"drain":    isUp,
		"return":   isUp && (h.Away > 0 || h.Cordoned),
		"prepare":  isUp,
		"recover":  !isUp || hasLost,
	})...)
	for _, b := range p.Offer(api.KindCluster, "hosts", "maintain") {
		if isUp {
			buttons = append(buttons, button{b.Path + "?host=" + h.Name, b.Label})
		}
	}
	return buttons
}

type hostDetail struct {
	api.HostRow
	Unmanaged api.Unmanaged
	Local     *api.LocalSummary // nil if the host has not answered in time
}

func readUnmanaged(ctx context.Context, c api.Calls, p *page) (any, error) {
	p.Every = 10 // the host looks through all its processes
	return c.Unmanaged(ctx, api.UnmanagedQuery{Hosts: []string{p.Name}})
}

func readOutput(ctx context.Context, c api.Calls, p *page) (any, error) {
	p.Every = 2
	return views.Output(ctx, c, p.Name, 200)
}

func readNetworks(ctx context.Context, c api.Calls, _ *page) (any, error) {
	return c.Networks(ctx)
}

type workloadDetail struct {
	api.Workload
	Drills []drillRow
	Set    string
	Logs   []memberLog
}

func readWorkload(ctx context.Context, c api.Calls, p *page) (any, error) {
	w, err := c.Workload(ctx, p.Name)
	if err != nil {
		return nil, err
	}
	moves, err := c.Migrations(ctx, p.Name)
	if err != nil {
		return nil, err
	}
	p.Moves, p.Every = nil, 1+len(moves)/100
	for _, m := range first(20, moves) {
		p.Moves = append(p.Moves, moveRow(m))
	}
	if w.Status.State == workload.Silent {
		w.Status.Pid, w.Status.RSS, w.Status.Processes = 0, 0, 0
	}
	p.Buttons = p.Offer(api.KindWorkload, w.Name, workloadActions(w)...)
	err = readOpenOperations(ctx, p, api.Subject{Kind: api.KindWorkload, Name: w.Name}, api.Subject{Kind: api.KindSet, Name: w.SetName()})
	if err != nil {
		return nil, err
	}
	drills, err := c.Drills(ctx, p.Name)
	logs := latestLogs(ctx, c, p, api.WorkloadRow{Name: w.Name, State: w.Status.State, End: w.Status.End})
	return workloadDetail{w, first(10, drillRows(drills, func(name string) bool { return name == p.Name })), w.SetName(), logs}, err
}

// moveRow returns as much of a migration as the table of moves shows.
func moveRow(m api.Migration) api.MoveRow {
	row := api.MoveRow{
		ID: m.ID, Workload: m.Workload, Source: m.Source, Target: m.Target, Phase: m.Phase, Plan: m.Plan, By: m.By,
		Downtime: m.Downtime, Reasons: m.Reasons, Sent: max(m.Copied.Bytes, api.Sent(m.Progress.PagesSent, m.Progress.WireBytes)),
	}
	if m.Phase == migration.Copying {
		row.Round, row.Rate, row.TimeLeft = m.Progress.Round, m.Progress.Rate, m.Progress.TimeLeft
		row.Downtime.Predicted = m.Progress.BlackoutGuess
	}
	if n := len(m.Transitions); n > 0 {
		if row.Began = m.Transitions[0].Time; m.Phase.Final() {
			row.Ended = m.Transitions[n-1].Time
		}
	}
	return row
}

type migrationDetail struct {
	api.Migration
	Row      api.MoveRow // of its whole set
	Members  []api.MoveRow
	Cold     []string // the workloads that restart
	Warnings []api.Warning
	Steps    []pauseStep
	Phases   []phaseBar
	Rounds   []roundBar
}

func readMigration(ctx context.Context, c api.Calls, p *page) (any, error) {
	m, err := c.Migration(ctx, migration.ID(p.Name))
	if err != nil {
		return nil, err
	}
	d := migrationDetail{Migration: m, Row: moveRow(m), Steps: pauseSteps(m), Phases: phaseBars(m, p.Time), Rounds: roundBars(m)}
	d.Warnings = api.WarningsOf(m.Workload, m.Findings)
	if !m.Phase.Decided() {
		p.Buttons = p.Offer(api.KindMigration, p.Name, "abort")
	}
	if m.Options.IsCold() {
		d.Cold = append(d.Cold, m.Workload)
	}
	for _, id := range m.With {
		other, err := c.Migration(ctx, id)
		if err != nil { // the record may have forgotten it
			continue
		}
		d.Members = append(d.Members, moveRow(other))
		d.Warnings = append(d.Warnings, api.WarningsOf(other.Workload, other.Findings)...)
		if other.Options.IsCold() {
			d.Cold = append(d.Cold, other.Workload)
		}
	}
	if len(d.Members) > 0 {
		w, _ := c.Workload(ctx, m.Workload) // it may have been removed
		d.Row, d.Members = d.Row.Join(d.Members...), append(d.Members, d.Row)
		d.Row.Set, d.Warnings = w.SetName(), withoutRepeats(d.Warnings)
		slices.SortFunc(d.Members, func(a, b api.MoveRow) int { return strings.Compare(a.Workload, b.Workload) })
	}
	return d, nil
}

// withoutRepeats returns each warning of a set once. The first member repeats those of the others, after their names.
func withoutRepeats(all []api.Warning) (some []api.Warning) {
	for _, w := range all {
		if !slices.ContainsFunc(all, func(o api.Warning) bool { return w.Repeats(o.Workload) && w.Check == o.Check && w.Mend == o.Mend }) &&
			!slices.ContainsFunc(some, func(o api.Warning) bool { return o.Finding == w.Finding }) {
			some = append(some, w)
		}
	}
	return some
}

// drillRow is the drill of one workload.
type drillRow struct {
	api.DrillResult
	Drill *api.Drill
}

// IsUnprobed reports whether the copy has run, and nothing has checked its answers.
func (r drillRow) IsUnprobed() bool {
	return r.State == api.DrillPassed && len(r.Probes) == 0 && !r.FilesOnly
}

func drillRows(drills []api.Drill, keep func(workload string) bool) (rows []drillRow) {
	for i, d := range drills {
		for _, r := range d.Results {
			if keep(r.Workload) {
				rows = append(rows, drillRow{r, &drills[i]})
			}
		}
	}
	return rows
}

func readDrills(ctx context.Context, c api.Calls, p *page) (any, error) {
	drills, err := c.Drills(ctx, "")
	all := drillRows(drills, p.matches)
	return list[drillRow]{len(all), window(p, all)}, err
}

// list is one page of a list.
type list[T any] struct {
	Total int
	Rows  []T
}

// Moving returns how many migrations of the fleet are under way.
func (p *page) Moving() (n int) {
	for phase, count := range p.Totals.Moves {
		if !phase.Final() {
			n += count
		}
	}
	return n
}

// Services returns how many workloads the fleet has.
func (p *page) Services() (n int) {
	for _, count := range p.Totals.Workloads {
		n += count
	}
	return n
}

// Running returns how many workloads of the fleet run.
func (p *page) Running() int {
	return p.Totals.Workloads[workload.Running] + p.Totals.Workloads[workload.Migrating]
}

// Problems returns how many problems are not muted.
func (p *page) Problems() (n int) {
	for _, c := range p.Health.Checks {
		if c.Muted == nil {
			n += c.FaultCount()
		}
	}
	return n
}

// LatestMoves returns the first few moves.
func (p *page) LatestMoves() []api.MoveRow { return first(6, p.Moves) }
