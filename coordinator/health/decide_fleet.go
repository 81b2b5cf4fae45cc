package health

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/crypto/pki"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// Source is the input of newFleet: the record, and functions that add the leader's unreplicated state to its entries.
type Source struct {
	Now          time.Time
	Record       *record.State
	Host         func(record.Host) api.Host
	Workload     func(record.Workload) api.Workload
	Migration    func(record.Migration) api.Migration
	Plan         func(api.Plan) api.Plan
	Maintenances []api.Maintenance
	Groups       []api.WorkloadGroup
	Silences     []api.Silence
}

// Fleet is a snapshot of the whole fleet. It is immutable, so any number of queries can share it.
type Fleet struct {
	Time     time.Time
	Partial  bool // see api.Health
	Problems []api.Problem

	offsite   *api.OffsiteHealth
	setAside  *api.SetAsideHealth
	totals    api.Totals
	hosts     []api.HostRow
	workloads []api.WorkloadRow
	moves     []api.MoveRow
	plans     []api.PlanRow
	audit     []record.Entry
	silences  []api.Silence

	setWorkloads []api.WorkloadRow // with one row for each set
	setMoves     []api.MoveRow
	spent        map[string]bool          // the containers of compose projects that are not meant to run
	warnings     map[string][]api.Warning // by workload
}

// newFleet takes a snapshot of the fleet.
func newFleet(s Source) *Fleet {
	f := &Fleet{Time: s.Now, audit: s.Record.Audit, silences: s.Silences, totals: api.Totals{
		Hosts: map[string]int{}, Workloads: map[workload.State]int{}, Moves: map[migration.Phase]int{},
		Plans: map[api.PlanState]int{},
	}}
	f.addMoves(s)
	f.addHosts(s)
	f.addWorkloads(s)
	f.addSets(s.Record)
	f.addWarnings(s.Record)
	f.addPlans(s)
	for _, g := range s.Groups {
		f.Problems = append(f.Problems, problems(api.KindGroup, g.Name, g.Reasons, s.Now)...)
	}
	f.Problems = append(f.Problems, setsApart(s.Record)...)
	f.Problems = append(f.Problems, addressesDown(s.Record)...)
	f.Problems = append(f.Problems, status.PartlyProtected(s.Record)...)
	slices.SortStableFunc(f.Problems, func(a, b api.Problem) int { return cmp.Compare(a.Name, b.Name) })
	joinFaults(s.Record, f.Problems, func(i int) string { return sharerOf(s.Record, f.Problems[i]) })
	return f
}

// brokenHoldLasts is how long after its end a migration whose hold was broken remains a problem.
const brokenHoldLasts = 24 * time.Hour

func (f *Fleet) addMoves(s Source) {
	var pauses []time.Duration
	f.moves = make([]api.MoveRow, 0, len(s.Record.Migrations))
	for _, recorded := range s.Record.Migrations {
		m := s.Migration(recorded)
		row := moveRow(m)
		row.Set = s.Record.Workloads[m.Workload].Labels[api.SetLabel]
		f.moves = append(f.moves, row)
		f.totals.Moves[m.Phase]++
		if m.Phase == migration.Done && m.Blackout > 0 {
			pauses = append(pauses, m.Blackout)
		}
		for _, p := range problems(api.KindMigration, string(m.ID), m.Reasons, s.Now) {
			recent := row.Ended.IsZero() || s.Now.Sub(row.Ended) < brokenHoldLasts
			if p.Waits() || p.Code == reason.HoldBroken && recent { // any other reason for a verdict is history
				f.Problems = append(f.Problems, p)
			}
		}
	}
	if slices.Sort(pauses); len(pauses) > 0 {
		f.totals.PauseMedian, f.totals.PauseWorst = pauses[len(pauses)/2], pauses[len(pauses)-1]
	}
	slices.SortFunc(f.moves, func(a, b api.MoveRow) int {
		return cmp.Or(trueFirst(a.Ended.IsZero(), b.Ended.IsZero()), b.Began.Compare(a.Began), cmp.Compare(a.ID, b.ID))
	})
}

func moveRow(m api.Migration) api.MoveRow {
	p := m.Progress
	row := api.MoveRow{
		ID: m.ID, Workload: m.Workload, Source: m.Source, Target: m.Target, Phase: m.Phase, Plan: m.Plan, By: m.By,
		Began: m.Transitions[0].Time, Downtime: m.Downtime, Reasons: m.Reasons,
		Sent: max(m.Copied.Bytes, api.Sent(p.PagesSent, p.WireBytes)),
	}
	switch {
	case m.Phase.Final():
		row.Ended = m.Transitions[len(m.Transitions)-1].Time
	case m.Phase == migration.Copying:
		row.Round, row.Rate, row.TimeLeft, row.Downtime.Predicted = p.Round, p.Rate, p.TimeLeft, p.BlackoutGuess
	}
	return row
}

func (f *Fleet) addHosts(s Source) {
	in, out, maintained := map[string]int{}, map[string]int{}, s.Record.HostsOut()
	for _, m := range f.moves {
		if m.Ended.IsZero() {
			in[m.Target]++
			out[m.Source]++
		}
	}
	away := drainedAway(s.Record)
	f.hosts = make([]api.HostRow, 0, len(s.Record.Hosts))
	for _, name := range slices.Sorted(maps.Keys(s.Record.Hosts)) {
		h := s.Host(s.Record.Hosts[name])
		row := api.HostRow{
			Name: name, State: h.State, Cordoned: h.Cordoned, LastSeen: h.LastSeen, Version: h.Facts.Version,
			CPUs: h.Facts.CPUs, Load1: h.Facts.Load1, MemoryTotal: h.Facts.MemoryTotal, MemoryFree: h.Facts.MemoryFree,
			DiskFree: h.Facts.DiskFree, In: in[name], Out: out[name], Away: away[name], Reasons: h.Reasons, Booted: h.Facts.Booted,
		}
		for _, owned := range s.Record.Owned(name) {
			if !s.Record.Workloads[owned].Ended() {
				row.Workloads++
			}
		}
		if f.totals.Hosts[h.State]++; h.Cordoned {
			f.totals.Cordoned++
		}
		f.Partial = f.Partial || h.State == "up" && h.LastSeen.IsZero()
		f.hosts = append(f.hosts, row)
		f.addSetAside(h)
		f.Problems = append(f.Problems, hostProblems(row, maintained[name] != "", s.Now)...)
	}
	sortWorstFirst(f.hosts, s.Now, func(h *api.HostRow) []reason.Reason { return h.Reasons })
}

// drainedAway counts, by host, the living workloads that drains took from it.
func drainedAway(s *record.State) map[string]int {
	away := map[string]int{}
	for _, w := range s.Workloads {
		for _, host := range w.Drained {
			if w.Active() && host != w.Owner {
				away[host]++
			}
		}
	}
	return away
}

func (f *Fleet) addWorkloads(s Source) {
	f.workloads, f.spent = make([]api.WorkloadRow, 0, len(s.Record.Workloads)), map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(s.Record.Workloads)) {
		w := s.Workload(s.Record.Workloads[name])
		f.workloads = append(f.workloads, workloadRow(&w))
		if f.totals.Workloads[w.Status.State]++; w.Protection != nil {
			f.totals.Protected++
		}
		if w.Status.End.IsCarried() || w.Status.Project != nil && w.Status.Project.Done {
			f.spent[name] = true
		}
		f.addOffsite(&w)
		for _, p := range problems(api.KindWorkload, name, w.Reasons, s.Now) {
			ofMigration := w.Migration != "" && p.Waits()
			unknown := f.Partial && w.Newest == nil && (p.Code == reason.PointsLate || p.Code == reason.OffsiteLate || p.Code == reason.NoHostForPoints)
			if !ofHost(p.Reason) && !ofMigration && !unknown {
				f.Problems = append(f.Problems, p)
			}
		}
	}
	sortWorstFirst(f.workloads, s.Now, func(w *api.WorkloadRow) []reason.Reason { return w.Reasons })
}

func (f *Fleet) addSetAside(h api.Host) {
	if len(h.Facts.SetAside) == 0 {
		return
	}
	if f.setAside == nil {
		f.setAside = &api.SetAsideHealth{}
	}
	f.setAside.Hosts = append(f.setAside.Hosts, h.Name)
	for _, a := range h.Facts.SetAside {
		f.setAside.Paths++
		f.setAside.Bytes += a.Bytes
	}
}

func (f *Fleet) addOffsite(w *api.Workload) {
	if w.Offsite == nil || w.Status.State == workload.Exited {
		return
	}
	if f.offsite == nil {
		f.offsite = &api.OffsiteHealth{}
	}
	if f.offsite.Workloads++; f.offsite.Oldest == "" || w.Offsite.Newest.Before(f.offsite.Newest) {
		f.offsite.Oldest, f.offsite.Newest = w.Name, w.Offsite.Newest
	}
}

func workloadRow(w *api.Workload) api.WorkloadRow {
	row := api.WorkloadRow{
		Name: w.Name, Host: w.Owner, State: w.Status.State, Memory: w.Status.RSS, CPU: w.Status.CPU, Migration: w.Migration,
		Reasons: w.Reasons, End: w.Status.End, Last: w.Status.Last, Restarts: w.Restarts, Stale: len(w.Status.Stale) > 0,
		Set: w.Labels[api.SetLabel], Adopted: w.Spec.Find.Text(), Project: w.Status.ProjectName(), Jobs: w.Status.Jobs, Address: w.Spec.Address,
	}
	if w.Protection != nil {
		row.Every = w.Protection.Every
	}
	if w.Newest != nil {
		row.Point, row.Verified = w.Newest.Time, w.Newest.Verified
	}
	if w.Offsite != nil {
		row.Offsite = w.Offsite.Newest
	}
	if w.Status.Points != nil {
		row.PointPause = w.Status.Points.Pause
	}
	if r := w.Recovery.Stands(); r != nil {
		row.Recovered, row.Afresh = r.Time, r.FilesOnly
	}
	return row
}

// sortWorstFirst sorts rows by their worst reason, those without one last. Equal rows keep their order.
func sortWorstFirst[T any](rows []T, now time.Time, reasons func(*T) []reason.Reason) {
	var byRank [3][]T
	fine := rows[:0]
	for i := range rows {
		worst := -1
		for _, r := range reasons(&rows[i]) {
			worst = max(worst, SeverityOf(r, now).Rank())
		}
		if worst < 0 {
			fine = append(fine, rows[i])
		} else {
			byRank[worst] = append(byRank[worst], rows[i])
		}
	}
	copy(rows[len(rows)-len(fine):], fine)
	copy(rows, slices.Concat(byRank[2], byRank[1], byRank[0]))
}

// Health returns all problems of the coordinators and the fleet.
func (f *Fleet) Health(cluster api.ClusterStatus, mutes map[string]record.Mute) api.Health {
	h := Summarize(append(clusterProblems(cluster, f.Time), f.Problems...), mutes, f.Time)
	h.Offsite, h.SetAside = f.offsite, f.setAside
	h.Partial = f.Partial
	return h
}

// Overview answers a query.
func (f *Fleet) Overview(cluster api.ClusterStatus, mutes map[string]record.Mute, q api.OverviewQuery) api.Overview {
	o := api.Overview{Time: f.Time, Cluster: cluster, Health: f.Health(cluster, mutes), Totals: f.totals}
	most := uint(cmp.Or(q.Rows, api.DefaultRows)) // AllRows becomes the largest
	for i, c := range o.Health.Checks {
		o.Health.Checks[i].Problems = c.Problems[:min(uint(c.Count), most)]
	}
	match := strings.ToLower(q.Match)
	named := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(strings.ToLower(name), match) })
	}
	on := func(hosts ...string) bool { return q.Host == "" || slices.Contains(hosts, q.Host) }
	o.Hosts, o.Matched.Hosts = page(f.hosts, q.Offset, most, func(h *api.HostRow) bool {
		return named(h.Name) && on(h.Name)
	})
	workloads, moves := f.workloads, f.moves
	if q.Sets {
		workloads, moves = f.setWorkloads, f.setMoves
	}
	if q.About.Name != "" {
		o.Details = f.details(q.About)
	}
	o.Workloads, o.Matched.Workloads = page(workloads, q.Offset, most, func(w *api.WorkloadRow) bool {
		return (named(w.Name, w.Host, w.Set) || named(w.Members...)) && isAbout(q.About, w.Name, w.Set) && on(w.Host) && (!q.Protected || w.Every > 0)
	})
	o.Moves, o.Matched.Moves = page(moves, 0, most, func(m *api.MoveRow) bool {
		return (named(m.Workload, m.Source, m.Target, m.Plan, m.Set) || named(m.Members...)) && isAbout(q.About, m.Workload, m.Set) && on(m.Source, m.Target)
	})
	o.Plans, o.Matched.Plans = page(f.plans, 0, most, func(p *api.PlanRow) bool {
		return (named(p.Name) || named(p.Drains...)) && on(p.Drains...)
	})
	for i := len(f.audit) - 1; q.Audit && i >= 0 && uint(len(o.Audit)) < most; i-- {
		e := f.audit[i]
		if e.What == record.TypeMaintenancePut { // its command may hold secrets
			e.On, _, _ = strings.Cut(e.On, ":")
		}
		isAsked := strings.HasPrefix(e.By, pki.RoleOperator+":") || q.Ends && isEvent(e)
		if isAsked && named(e.By, e.On) {
			o.Audit = append(o.Audit, api.AuditEntry{
				Index: e.Index, Time: e.Time, By: e.By, What: string(e.What), On: e.On, End: e.End, Effect: e.Effect, About: e.About,
			})
		}
	}
	if q.Ends {
		o.Silences = f.silences
	}
	return o
}

// isEvent reports whether an entry matters to people although nobody has asked for it.
func isEvent(e record.Entry) bool {
	switch e.What {
	case record.TypeWorkloadRestarted, record.TypeWorkloadRecover, record.TypeWorkloadStarted, record.TypeWorkloadReturn:
		return true
	}
	return e.End != nil || e.Effect == api.EffectFailed || e.Effect == api.EffectDone
}

// page returns some of the rows that match, and how many match.
func page[T any](rows []T, skip int, most uint, matches func(*T) bool) (some []T, matched int) {
	some = make([]T, 0, min(uint(len(rows)), most))
	for i := range rows {
		if !matches(&rows[i]) {
			continue
		}
		if matched++; matched > skip && uint(len(some)) < most {
			some = append(some, rows[i])
		}
	}
	return some, matched
}
