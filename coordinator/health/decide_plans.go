package health

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// failureLasts is for how long a plan or a maintenance that has failed is a problem, at most.
const failureLasts = 24 * time.Hour

func (f *Fleet) addPlans(s Source) {
	for _, p := range s.Record.Plans {
		if p.State != api.PlanDone {
			p = s.Plan(p)
		}
		row := PlanRow(p)
		if p.State == api.PlanRunning && !row.Drills {
			row.Ends = f.planEnds(s, p)
		}
		f.plans = append(f.plans, row)
		f.totals.Plans[p.State]++
		f.Problems = append(f.Problems, planProblems(s, p)...)
	}
	for _, m := range s.Maintenances {
		row := MaintenanceRow(m, s.Now)
		f.plans = append(f.plans, row)
		if m.Ended.IsZero() || m.State == api.PlanFailed && s.Now.Sub(m.Ended) < failureLasts {
			f.Problems = append(f.Problems, problems(api.KindMaintenance, row.Name, maintenanceReasons(m), s.Now)...)
		}
	}
	slices.SortFunc(f.plans, func(a, b api.PlanRow) int {
		return cmp.Or(trueFirst(!record.PlanEnded(a.State), !record.PlanEnded(b.State)), b.Created.Compare(a.Created),
			cmp.Compare(a.Name, b.Name))
	})
}

// PlanRow summarises a plan, without an estimate of its end.
func PlanRow(p api.Plan) api.PlanRow {
	row := api.PlanRow{
		Name: p.Spec.Name, Kind: api.KindPlan, Drains: p.Spec.Drained(), Drills: p.Spec.Drill != nil, State: p.State,
		By: p.By, Created: p.Created, Started: p.Started, Ended: p.Ended, NextRun: p.NextRun, Items: len(p.Items),
		Reasons: slices.Clip(p.Reasons),
	}
	for i := range p.Items {
		item := &p.Items[i]
		switch item.State {
		case "waiting":
		case "moving", string(api.DrillRunning):
			row.Moving++
		case "moved", string(api.DrillPassed):
			row.Done++
		default:
			row.Failed++
		}
		if len(item.Reasons) > 0 && reason.Find(row.Reasons, item.Reasons[0].Code).Code == "" {
			row.Reasons = append(row.Reasons, itemReason(item))
		}
	}
	return row
}

// itemReason returns the reason of an item that has one, with the workload's name before its text.
func itemReason(item *api.PlanResult) reason.Reason {
	why := item.Reasons[0]
	why.Text = item.Workload + ": " + cmp.Or(why.Text, item.Reason)
	return why
}

// outstanding reports whether a plan has yet to move an item, or recently failed to and the failure is unresolved.
// Unresolved means that the workload has neither moved nor ended since, and its drained host is still cordoned.
func outstanding(s *record.State, p *api.Plan, item *api.PlanResult, now time.Time) bool {
	w, ok := s.Workloads[item.Workload]
	switch {
	case !ok || w.Ended() || p.Spec.Drill != nil || p.State == api.PlanDone || p.State == api.PlanCancelled:
		return false
	case item.State == "moved" && p.State != api.PlanMovingBack, item.State == "moved-back":
		return false
	case p.State != api.PlanFailed && p.State != api.PlanScheduled || p.Ended.IsZero():
		return true
	case p.Spec.Drain == "" && p.Spec.OnFailure != "move-back" && w.Owner == item.To: // it got there before the plan ended
		return false
	}
	cordons := p.Spec.Drain != "" && reason.Find(item.Reasons, reason.ServicesUnmanaged).Code == "" // else it did not begin
	return now.Sub(p.Ended) < failureLasts && !w.Since.After(p.Ended) && (!cordons || s.Hosts[w.Owner].Cordoned)
}

// planProblems returns a warning for each workload that a plan cannot move.
func planProblems(s Source, p api.Plan) []api.Problem {
	var all []api.Problem
	var about []string
	for i := range p.Items {
		item := &p.Items[i]
		if len(item.Reasons) > 0 && SeverityOf(item.Reasons[0], s.Now) != api.HealthOK && item.Reasons[0].Code != reason.StaysWithOthers &&
			!ofHost(item.Reasons[0]) && outstanding(s.Record, &p, item, s.Now) {
			why := withRetry(itemReason(item), s.Record, &p, item)
			all = append(all, api.Problem{Subject: api.Subject{Kind: api.KindPlan, Name: p.Spec.Name}, Severity: api.HealthWarning, Reason: why})
			about = append(about, item.Workload)
		}
	}
	joinFaults(s.Record, all, func(i int) string { return about[i] })
	return all
}

var advisesMove = regexp.MustCompile(`\bdrover (migrate|drain) `)

// withRetry adds the move that ends the problem of a failed plan's item. Nothing else tries it again.
func withRetry(why reason.Reason, s *record.State, p *api.Plan, item *api.PlanResult) reason.Reason {
	if p.State != api.PlanFailed || advisesMove.MatchString(why.Command) {
		return why
	}
	to := item.To
	if s.Workloads[item.Workload].Owner == to { // it has failed to move back
		to = item.From
	}
	if h, known := s.Hosts[to]; !known || h.Cordoned || p.Spec.Drain != "" {
		to = "anywhere"
	}
	if len(p.Spec.DrainTo) > 0 {
		to = p.Spec.DrainTo[0]
	}
	why.Command = strings.TrimPrefix(why.Command+"; to try again: drover migrate "+item.Workload+" --to "+to, "; ")
	return why
}

// moveOverhead is what any move costs, as bytes: without it, a plan of small workloads would seem to take no time.
const moveOverhead = 256 << 20

// paceAfter is how many moves a plan has to finish before their pace says anything about the others. A set's are one.
const paceAfter = 3

// planEnds estimates when a running plan ends: what is left goes at the pace of its finished moves. It returns zero while
// that pace is unknown or a move is slower, while an item is stuck, and while the plan waits for something other than its
// moves. The estimate does not depend on the present time, so the time left cannot stand still.
func (f *Fleet) planEnds(s Source, p api.Plan) time.Time {
	if len(p.Reasons) > 0 {
		return time.Time{}
	}
	weight := func(name string) float64 {
		return float64(s.Workload(s.Record.Workloads[name]).Status.RSS + moveOverhead)
	}
	var left, done float64
	for _, item := range p.Items {
		if item.State != "waiting" {
			continue
		}
		if len(item.Reasons) > 0 && SeverityOf(item.Reasons[0], s.Now) != api.HealthOK {
			return time.Time{}
		}
		left += weight(item.Workload)
	}
	var moves []api.MoveRow
	for _, m := range f.setMoves {
		if m.Plan == p.Spec.Name && !m.Began.Before(p.Started) && m.Phase != migration.RolledBack {
			moves = append(moves, m)
		}
	}
	pace := paceOf(moves, weight)
	var spans []span
	for _, m := range moves {
		size := weightOf(m, weight)
		if m.Ended.IsZero() {
			if m.Ended = moveEnds(s, m, time.Duration(pace*size)); !m.Ended.After(s.Now.Add(m.TimeLeft)) {
				return time.Time{}
			}
		}
		spans, done = append(spans, span{m.Began, m.Ended}), done+size
	}
	if done == 0 || left > 0 && pace == 0 {
		return time.Time{}
	}
	busy, last := union(spans)
	if ends := last.Add(time.Duration(float64(busy) * left / done)); ends.After(s.Now) {
		return ends
	}
	return time.Time{} // it should have ended by now
}

// weightOf returns the weight of all workloads of a move.
func weightOf(m api.MoveRow, weight func(string) float64) (sum float64) {
	for _, name := range m.Members {
		sum += weight(name)
	}
	return cmp.Or(sum, weight(m.Workload))
}

// paceOf returns the nanoseconds that the finished moves took for each unit of weight, or 0 if they are too few.
func paceOf(moves []api.MoveRow, weight func(string) float64) float64 {
	var n, took, moved float64
	for _, m := range moves {
		if !m.Ended.IsZero() {
			n, took, moved = n+1, took+float64(m.Ended.Sub(m.Began)), moved+weightOf(m, weight)
		}
	}
	if n < paceAfter {
		return 0
	}
	return took / moved
}

// moveEnds returns when a move that is under way should end, if such a move takes so long. It returns zero for one that
// is stuck.
func moveEnds(s Source, m api.MoveRow, takes time.Duration) time.Time {
	for _, r := range m.Reasons {
		if r.Code == reason.WaitsForQuiet || r.Code == reason.WaitsForJob || r.Code == reason.WaitsForHost || r.Waits() && SeverityOf(r, s.Now) != api.HealthOK {
			return time.Time{}
		}
	}
	recorded := s.Record.Migrations[m.ID]
	if released := recorded.Entered(migration.Released); !released.IsZero() {
		return released.Add(cmp.Or(recorded.Options.Probation, migration.DefaultProbation))
	}
	return m.Began.Add(takes)
}

type span struct{ from, to time.Time }

// union returns for how long any of the spans lasts, and when the last one ends.
func union(spans []span) (total time.Duration, last time.Time) {
	slices.SortFunc(spans, func(a, b span) int { return a.from.Compare(b.from) })
	for _, s := range spans {
		total += max(0, s.to.Sub(later(s.from, last)))
		last = later(last, s.to)
	}
	return total, last
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// maintenanceReasons returns why hosts of a maintenance have failed, and what it waits for.
func maintenanceReasons(m api.Maintenance) (all []reason.Reason) {
	for _, h := range m.Hosts {
		if h.Step == api.StepFailed {
			all = append(all, h.Why)
		}
	}
	return append(all, m.Reasons...)
}

// MaintenanceRow summarises a maintenance. Without a window, its end is estimated from the hosts that are done.
func MaintenanceRow(m api.Maintenance, now time.Time) api.PlanRow {
	row := api.PlanRow{
		Name: m.Spec.Name, Kind: api.KindMaintenance, State: m.State, By: m.By, Created: m.Created, Started: m.Created,
		Ended: m.Ended, Items: len(m.Hosts), Reasons: maintenanceReasons(m),
		NextRun: reason.Find(m.Reasons, reason.WaitsToStart).Until,
	}
	var last time.Time
	for _, h := range m.Hosts {
		switch h.Step {
		case api.StepWaiting:
		case api.StepDone:
			row.Done, last = row.Done+1, later(last, h.Since)
		case api.StepFailed, api.StepSkipped:
			row.Failed++
		default:
			row.Moving, row.Drains = row.Moving+1, append(row.Drains, h.Name)
		}
	}
	if m.State == api.PlanRunning && m.Spec.Window == "" && row.Done > 0 {
		each := last.Sub(m.Created) / time.Duration(row.Done)
		if ends := last.Add(each * time.Duration(row.Items-row.Done-row.Failed)); ends.After(now) {
			row.Ends = ends
		}
	}
	return row
}
