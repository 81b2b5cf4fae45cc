package plans

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// admission is about what the doctor's inspection and the opening of both sessions take.
const admission = 500 * time.Millisecond

// Rehearse predicts a plan that starts now: each workload's target, what cannot move and why, and the duration.
func Rehearse(spec api.PlanSpec, s State) api.DrainReport {
	report, _ := rehearse(spec, s)
	return report
}

func rehearse(spec api.PlanSpec, s State) (api.DrainReport, *decision) {
	d := newDecision(api.Plan{Spec: withDefaults(spec), Started: s.Now}, s)
	d.liftLimits()
	for _, host := range spec.Drained() {
		h := d.fleet.Host(host)
		cordoned := *h.Host
		cordoned.Cordoned, h.Host = true, &cordoned
	}
	d.plan.Items = d.firstItems()
	d.arrange()
	for i := range d.plan.Items {
		if _, follows := d.headOf[i]; follows {
			continue
		}
		to, why := d.eventualTarget(i)
		d.predict(i, to, why)
		for _, follower := range d.followers[i] {
			if why.Code != reason.WaitsForMigration {
				why = d.staysWith(follower, i)
			}
			d.predict(follower, to, why)
		}
	}
	return api.DrainReport{Items: d.plan.Items, Forecast: d.forecast(d.plan.Items)}, d
}

// predict notes that an item would go to a host, or else why it would not.
func (d *decision) predict(i int, to string, why reason.Reason) {
	item, w := &d.plan.Items[i], d.workloadAt(i)
	if to == "" {
		item.Reason, item.Reasons = why.Text, []reason.Reason{why}
		if why.Code != reason.WaitsForMigration {
			item.State = skipped
		}
		return
	}
	item.From, item.To, d.bound[w.Name] = w.Owner, to, to
	if d.s.Seen[w.Name].Cold {
		item.Options.Mode, item.Reason = migration.Cold, "cold: it is stopped, and started there"
	}
	if d.partyAt(i) == nil { // a party has claimed its room
		h := d.fleet.Host(to)
		h.Reserved += workload.Rebuilt(w.Status.Memory()) // the next move can wait until the store is gone
		h.Workloads++
	}
}

// eventualTarget returns where an item would go after the moves under way, or why it could not.
func (d *decision) eventualTarget(i int) (string, reason.Reason) {
	w, p := d.workloadAt(i), d.partyOf[i]
	switch {
	case gone(w).Code != "":
		return "", gone(w)
	case w.Migration != "":
		return "", d.awaitMigration(w)
	case p == nil:
		to, why := d.eventualTargetAlone(d.plan.Items[i], w)
		return to, d.orStays(i, why)
	case p.obstacles[i].Code != "":
		return "", d.orStays(i, p.obstacles[i])
	case p.stays.Code != "":
		return "", p.stays
	}
	return p.target, p.noTarget
}

// eventualTargetAlone is eventualTarget for an item without a party.
func (d *decision) eventualTargetAlone(item api.PlanResult, w *api.Workload) (string, reason.Reason) {
	q := d.question(item, w)
	if item.To != anywhere {
		to, why, _ := d.named(item.To, q)
		return to, why
	}
	if why := d.refusedEverywhere(q); why.Code != "" {
		return "", why
	}
	if seen := d.s.Seen[w.Name].Target; seen != "" && len(q.Mates) == 0 { // one refusal must not have all others placed and looked at anew
		if _, ok := d.fleet.Host(seen).Fit(q); ok {
			return seen, reason.Reason{}
		}
	}
	if c := d.choose(q, item, w); c.Soon != "" || c.Now != "" {
		return cmp.Or(c.Soon, c.Now), reason.Reason{}
	}
	text, _ := d.fleet.WhyNot(q)
	return "", d.noHost(w, text)
}

// forecast adds up the work of every link, group and limit. The plan takes as long as the busiest of them.
func (d *decision) forecast(items []api.PlanResult) *api.PlanForecast {
	f, spec, last := &api.PlanForecast{}, &d.plan.Spec, d.lastMoves()
	work, rest := map[string]time.Duration{}, map[string]time.Duration{}
	for _, item := range items {
		if item.From == "" {
			continue
		}
		w, options, source := d.workload(item.Workload), item.Options.Resolved(), d.fleet.Host(item.From)
		bytes, pause := w.Status.RSS+d.s.Seen[w.Name].Files, pauseOf(item, last[w.Name])
		if options.IsCold() {
			bytes = d.s.Seen[w.Name].Files
		}
		if f.Moves, f.Bytes = f.Moves+1, f.Bytes+bytes; pause > f.Pause {
			f.Pause, f.PauseOf, f.PauseMeasured = pause, w.Name, last[w.Name] != nil
		}
		out, in := sending(bytes, d.s.links.from(source.Host)), sending(bytes, d.s.links.into(item.To))
		copying := max(out, in)
		if options.Bandwidth > 0 {
			copying = max(copying, sending(bytes, float64(options.Bandwidth)))
		}
		probation := cmp.Or(options.Probation, migration.DefaultProbation)
		whole := admission + copying + pause + probation
		// add notes that the move holds one of so many places for a time, and takes further time without it.
		add := func(what string, places int, holds, further time.Duration) {
			if places > 0 {
				work[what] += holds / time.Duration(places)
				rest[what] = max(rest[what], further)
			}
		}
		add("the move of "+w.Name, 1, whole, 0)
		add("the link from "+item.From, 1, out, whole-copying)
		add("the link to "+item.To, 1, in, whole-copying)
		add("the cut-overs on "+item.From, 1, pause, admission+probation)
		add("the cut-overs on "+item.To, 1, pause, admission+probation)
		add("the limit of group "+w.Group, d.s.Groups[w.Group].Moving, whole, 0)
		add("the fleet's limit", d.s.Limit, whole-probation, probation)
		if spec.ByLinks {
			add("the processors of "+item.From, mostCopies(source), whole-probation, probation)
			continue
		}
		add(fmt.Sprintf("the limit of %d at once", spec.Parallel), spec.Parallel, whole, 0)
		add(fmt.Sprintf("the limit of %d at once from %s", spec.PerSource, item.From), spec.PerSource, whole, 0)
		add(fmt.Sprintf("the limit of %d at once to %s", spec.PerTarget, item.To), spec.PerTarget, whole, 0)
	}
	if f.Moves == 0 {
		return nil
	}
	for _, what := range slices.Sorted(maps.Keys(work)) {
		if takes := work[what] + rest[what]; takes > f.Takes {
			f.Takes, f.Bound = takes, what
		}
	}
	if d.s.links.usual == 0 {
		f.Assumed = assumedSpeed
	}
	return f
}

// pauseOf predicts a move's blackout. last is the workload's last move of that kind, or nil.
func pauseOf(item api.PlanResult, last *api.Migration) time.Duration {
	switch {
	case last != nil:
		return last.Blackout
	case item.Options.IsCold():
		return migration.ColdGuess
	}
	return cmp.Or(item.Options.Resolved().Downtime, migration.DefaultDowntime)
}

// lastMoves returns the newest migration of each workload whose pause was measured, of the kind that it would make.
func (d *decision) lastMoves() map[string]*api.Migration {
	last := map[string]*api.Migration{}
	for i := range d.s.Migrations {
		m := &d.s.Migrations[i]
		if m.Blackout > 0 && m.Options.IsCold() == d.s.Seen[m.Workload].Cold && began(m).After(began(last[m.Workload])) && !began(m).Before(d.workload(m.Workload).Created) {
			last[m.Workload] = m
		}
	}
	return last
}
