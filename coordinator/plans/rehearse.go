package plans

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/moves"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// rehearsal collects the doctor's findings during the dry run of a plan.
type rehearsal struct {
	mu sync.Mutex
	*findings
	asked    map[Move]bool // also for the members that were checked with another
	warnings map[Move][]api.Warning
}

// rehearse reports what a plan would do, with the doctor's findings for each move.
func (ps *Plans) rehearse(ctx context.Context, spec api.PlanSpec, s State) (report api.DrainReport, err error) {
	warnings, err := ps.consult(ctx, spec.Name, s, func(s State) []api.PlanResult {
		report = Rehearse(spec, s)
		return report.Items
	})
	report.Warnings = warnings
	return report, err
}

// RehearseWaves is rehearse for drains that follow each other. The doctor sees each tree where it is now.
func (ps *Plans) RehearseWaves(ctx context.Context, name string, ws Waves) (all []Wave, warnings []api.Warning, err error) {
	scope := Scope{Past: true}
	for _, spec := range ws.Drains {
		scope.Hosts = append(scope.Hosts, spec.Drained()...)
	}
	var items []api.PlanResult
	warnings, err = ps.consult(ctx, name, ps.StateOf(scope), func(s State) []api.PlanResult {
		all, items = ws.Rehearse(s), nil
		for _, wave := range all {
			items = append(items, wave.Items...)
		}
		return items
	})
	unchecked := map[Move]reason.Reason{}
	for _, item := range items {
		if item.From != "" && len(item.Reasons) > 0 {
			unchecked[Move{Workload: item.Workload, Host: item.To}] = item.Reasons[0]
		}
	}
	for _, wave := range all {
		for i, m := range wave.Moves {
			wave.Moves[i].Why = cmp.Or(m.Why, unchecked[Move{Workload: m.Workload, Host: m.To}])
		}
	}
	return all, warnings, err
}

// consult asks the doctor to check the moves that predict returns, and returns the doctor's warnings. After a refusal
// it calls predict again to choose other targets, as a real plan would.
func (ps *Plans) consult(ctx context.Context, name string, s State, predict func(State) []api.PlanResult) ([]api.Warning, error) {
	r := rehearsal{findings: newFindings(), asked: map[Move]bool{}, warnings: map[Move][]api.Warning{}}
	maps.Copy(r.refused, s.Refused)
	for {
		r.giveUpLongSearches()
		s.Refused, s.Seen = maps.Clone(r.refused), maps.Clone(r.seen)
		items := predict(s)
		ask, sources := r.open(items, s)
		if len(ask) == 0 {
			return r.conclude(items), ctx.Err()
		}
		var inspections errgroup.Group
		inspections.SetLimit(min(sources*checksPerHost, maxChecks))
		for _, item := range ask {
			inspections.Go(func() error {
				ps.examine(ctx, &r, api.MigrateRequest{Workload: item.Workload, To: item.To, Options: item.Options, Plan: name})
				return ctx.Err()
			})
		}
		if err := inspections.Wait(); err != nil {
			return nil, err
		}
	}
}

// examine adds the doctor's result for one move to a rehearsal.
func (ps *Plans) examine(ctx context.Context, r *rehearsal, req api.MigrateRequest) {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	w, err := ps.moves.Movable(req.Workload, moves.Anywhere) // a return would lift its target's cordon
	if err == nil && w.Owner == req.To {                     // an earlier wave would have taken it away
		return
	}
	var exam moves.Examination
	if err == nil {
		exam, err = ps.moves.Examine(ctx, w, req)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	move := Move{Workload: req.Workload, Host: req.To}
	for _, member := range r.noteCheck(move, exam, err) {
		r.asked[Move{Workload: member, Host: req.To}] = true
	}
	r.warnings[move] = warningsOfSet(req.Workload, exam.Findings)
}

// warningsOfSet returns the warnings among a set's findings, each for the first member that it is about.
func warningsOfSet(first string, all []workerapi.Finding) []api.Warning {
	warnings := api.WarningsOf(first, all)
	for i, w := range warnings {
		warnings[i].Workload, warnings[i].Member = cmp.Or(w.Member, first), ""
		warnings[i].Detail = strings.TrimPrefix(w.Detail, w.Member+": ")
	}
	return warnings
}

// giveUpLongSearches refuses everywhere what many hosts have refused.
func (r *rehearsal) giveUpLongSearches() {
	count := r.refusals()
	for m, why := range r.refused {
		m.Host = anywhere
		if count[m.Workload] >= manyRefusals && r.refused[m] == "" {
			r.refused[m] = fmt.Sprintf("the best %d refuse it, and only a real drain asks the others; one of them: %s", manyRefusals, why)
		}
	}
}

// open returns the moves that the doctor has yet to check, one for each set, and the number of their source hosts.
func (r *rehearsal) open(items []api.PlanResult, s State) (ask []api.PlanResult, sources int) {
	from := map[string]bool{}
	for _, item := range items {
		if item.From == "" || r.asked[Move{Workload: item.Workload, Host: item.To}] {
			continue
		}
		for _, name := range append(s.Mates(item.Workload), item.Workload) {
			r.asked[Move{Workload: name, Host: item.To}] = true
		}
		ask = append(ask, item)
		from[item.From] = true
	}
	return ask, len(from)
}

// conclude adds a reason to each item whose check has failed temporarily, and returns the warnings about the moves.
func (r *rehearsal) conclude(items []api.PlanResult) (warnings []api.Warning) {
	said := map[api.Warning]bool{} // a workload may move twice
	for i, item := range items {
		move := Move{Workload: item.Workload, Host: item.To}
		found, checked := r.warnings[move]
		if item.From == "" || !checked {
			continue
		}
		if delay, failed := r.delayed[move]; failed { // the plan would try again
			items[i].Reason, items[i].Reasons = delay.Why.Text, []reason.Reason{delay.Why}
		}
		for _, w := range found {
			if !said[w] {
				warnings = append(warnings, w)
			}
			said[w] = true
		}
	}
	return warnings
}
