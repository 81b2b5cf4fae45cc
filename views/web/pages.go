package web

import (
	"context"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/overview"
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
	{"{$}", "overview", "./", "Overview", func(p *page) { p.Query = api.OverviewQuery{Rows: 48, Sets: true} }, nil},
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
	{"plans", "plans", "plans", "Plans", upToPage, cutToPage},
	{"plan/{name}", "plan", "plans", "Plan", byName, readPlan},
	{"maintenance/{name}", "maintenance", "plans", "Maintenance", byName, readMaintenance},
	{"points", "points", "points", "Restore points", func(p *page) { p.Query.Protected, p.Query.Sets = true, false }, nil},
	{"drills", "drills", "drills", "Drills", oneRow, readDrills},
	{"activity", "activity", "activity", "Activity", withAudit, readActivity},
	{"networks", "networks", "networks", "Networks", oneRow, readNetworks},
}

func oneRow(p *page) { p.Query.Rows = 1 }
func byName(p *page) { p.Query.Match = p.Name }

// upToPage and cutToPage page through moves and plans, which an overview lists only from their first row.
func upToPage(p *page) { p.Query.Rows += p.Query.Offset }

func cutToPage(_ context.Context, _ api.Calls, p *page) (any, error) {
	p.Plans, p.Moves = window(p, p.Plans), window(p, p.Moves)
	return nil, nil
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
	return first(pageRows, all[min(p.Query.Offset, len(all)):])
}

func first[T any](n int, all []T) []T { return all[:min(n, len(all))] }

func readHost(ctx context.Context, c api.Calls, p *page) (any, error) {
	hosts := p.Hosts
	if len(hosts) == 0 { // the offset or the filter that is meant for its workloads has hidden it
		o, err := c.Overview(ctx, api.OverviewQuery{Rows: 1, Host: p.Name})
		if err != nil {
			return nil, err
		}
		hosts = o.Hosts
	}
	if len(hosts) == 0 {
		return nil, errs.New(errs.NotFound, "no host is called %.100q", p.Name)
	}
	p.Moves = first(20, p.Moves)
	d := hostDetail{hosts[0], api.Unmanaged{Unknown: "the host does not answer"}}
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
	}
	return d, nil
}

type hostDetail struct {
	api.HostRow
	Unmanaged api.Unmanaged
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
	drills, err := c.Drills(ctx, p.Name)
	logs := latestLogs(ctx, c, p, api.WorkloadRow{Name: w.Name, State: w.Status.State, End: w.Status.End})
	return workloadDetail{w, first(10, drillRows(drills, func(name string) bool { return name == p.Name })), w.Labels[api.SetLabel], logs}, err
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
	for _, id := range m.With {
		if other, err := c.Migration(ctx, id); err == nil { // the record may have forgotten it
			d.Members, d.Warnings = append(d.Members, moveRow(other)), append(d.Warnings, api.WarningsOf(other.Workload, other.Findings)...)
		}
	}
	if len(d.Members) > 0 {
		w, _ := c.Workload(ctx, m.Workload) // it may have been removed
		d.Row, d.Members = d.Row.Join(d.Members...), append(d.Members, d.Row)
		d.Row.Set, d.Warnings = w.Labels[api.SetLabel], withoutRepeats(d.Warnings)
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

type planDetail[Item any] struct {
	api.PlanRow
	Rows     []Item
	Total    int // of rows
	Warnings []api.Warning
}

// planRow returns the overview's row of the plan that a page is about.
func planRow(ctx context.Context, c api.Calls, p *page, kind api.Kind) (api.PlanRow, error) {
	plans := p.Plans
	if len(plans) < p.Matched.Plans {
		o, err := c.Overview(ctx, api.OverviewQuery{Rows: p.Matched.Plans, Match: p.Name})
		if err != nil {
			return api.PlanRow{}, err
		}
		plans = o.Plans
	}
	for _, row := range plans {
		if row.Kind == kind && row.Name == p.Name {
			return row, nil
		}
	}
	return api.PlanRow{}, errs.New(errs.NotFound, "no %s is called %.100q", kind, p.Name)
}

func readPlan(ctx context.Context, c api.Calls, p *page) (any, error) {
	plan, err := c.Plan(ctx, p.Name)
	if err != nil {
		return nil, err
	}
	row, err := planRow(ctx, c, p, api.KindPlan)
	if errs.KindOf(err) == errs.NotFound { // it is newer than the overview
		row, err = api.PlanRow{Name: p.Name, Kind: api.KindPlan, State: plan.State, By: plan.By, Items: len(plan.Items)}, nil
	}
	rank := func(r api.PlanResult) int {
		return slices.Index([]string{"waiting", "skipped", "failed", "moving"}, r.State)
	}
	items := slices.SortedStableFunc(slices.Values(plan.Items), func(a, b api.PlanResult) int { return rank(b) - rank(a) })
	rows := setsIn(ctx, c, p).items(items)
	return planDetail[joined[api.PlanResult]]{row, window(p, rows), len(rows), first(20, plan.Warnings)}, err
}

func readMaintenance(ctx context.Context, c api.Calls, p *page) (any, error) {
	all, err := c.Maintenances(ctx)
	if err != nil {
		return nil, err
	}
	m, err := api.FindMaintenance(all, p.Name)
	if err != nil {
		return nil, err
	}
	row, err := planRow(ctx, c, p, api.KindMaintenance)
	if errs.KindOf(err) == errs.NotFound { // it is newer than the overview
		row, err = overview.MaintenanceRow(m, p.Time), nil
	}
	return planDetail[api.MaintainedHost]{row, window(p, m.Hosts), len(m.Hosts), first(20, m.Warnings)}, err
}

// drillRow is the drill of one workload.
type drillRow struct {
	api.DrillResult
	Drill *api.Drill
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
	all := drillRows(drills, func(name string) bool { return strings.Contains(name, p.Query.Match) })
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
			n += c.Count
		}
	}
	return n
}

// OpenPlans returns the first few plans that have begun and not ended.
func (p *page) OpenPlans() []api.PlanRow {
	return first(6, slices.DeleteFunc(slices.Clone(p.Plans), func(r api.PlanRow) bool {
		return !r.Ended.IsZero() || r.State == api.PlanScheduled
	}))
}

// LatestMoves returns the first few moves.
func (p *page) LatestMoves() []api.MoveRow { return first(6, p.Moves) }
