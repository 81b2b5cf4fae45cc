package plans

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/internal/moves"
	"drover/coordinator/internal/status"
	"drover/coordinator/plan"
	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

const (
	// Limits on a dry run's concurrent inspections: per source host, and in total.
	inspectionsPerHost = 8
	maxInspections     = 128
	// manyRefusals is the number of hosts that may refuse a workload before a dry run stops trying others.
	manyRefusals = 32
)

// refusedMoves returns the moves that a refusal of m rules out: m itself, and for an UnmovableError any other target.
func refusedMoves(m plan.Move, err error) []plan.Move {
	if errors.As(err, new(moves.UnmovableError)) {
		return []plan.Move{m, {Workload: m.Workload, Host: plan.Anywhere}}
	}
	return []plan.Move{m}
}

// rehearsal collects the doctor's findings during the dry run of a plan.
type rehearsal struct {
	mu        sync.Mutex
	inspected map[plan.Move]error
	refused   map[plan.Move]string
	refusals  map[string]int // by workload
	examined  map[string]plan.Seen
	warnings  map[plan.Move][]api.Warning
}

// rehearse reports what a plan would do, with the doctor's findings for each move.
func (ps *Plans) rehearse(ctx context.Context, spec api.PlanSpec, s plan.State) (report api.DrainReport, err error) {
	warnings, err := ps.consult(ctx, spec.Name, s, func(s plan.State, examined map[string]plan.Seen) []api.PlanResult {
		report = plan.Rehearse(spec, s, examined)
		return report.Items
	})
	report.Warnings = warnings
	return report, err
}

// RehearseWaves is rehearse for drains that follow each other. The doctor sees each tree where it is now.
func (ps *Plans) RehearseWaves(ctx context.Context, name string, ws plan.Waves) (all []plan.Wave, warnings []api.Warning, err error) {
	scope := status.Scope{Past: true}
	for _, spec := range ws.Drains {
		scope.Hosts = append(scope.Hosts, spec.Drained()...)
	}
	var items []api.PlanResult
	warnings, err = ps.consult(ctx, name, ps.status.PlanState(scope), func(s plan.State, examined map[string]plan.Seen) []api.PlanResult {
		all, items = ws.Rehearse(s, examined), nil
		for _, wave := range all {
			items = append(items, wave.Items...)
		}
		return items
	})
	unchecked := map[plan.Move]reason.Reason{}
	for _, item := range items {
		if item.From != "" && len(item.Reasons) > 0 {
			unchecked[plan.Move{Workload: item.Workload, Host: item.To}] = item.Reasons[0]
		}
	}
	for _, wave := range all {
		for i, m := range wave.Moves {
			wave.Moves[i].Why = cmp.Or(m.Why, unchecked[plan.Move{Workload: m.Workload, Host: m.To}])
		}
	}
	return all, warnings, err
}

// consult asks the doctor to check the moves that predict returns, and returns the doctor's warnings. After a refusal
// it calls predict again to choose other targets, as a real plan would.
func (ps *Plans) consult(ctx context.Context, name string, s plan.State, predict func(plan.State, map[string]plan.Seen) []api.PlanResult) (warnings []api.Warning, _ error) {
	s.Refused = map[plan.Move]string{}
	r := rehearsal{inspected: map[plan.Move]error{}, refused: s.Refused, refusals: map[string]int{}, examined: map[string]plan.Seen{}}
	r.warnings = map[plan.Move][]api.Warning{}
	for {
		items := predict(s, r.examined)
		ask, sources := r.annotate(items)
		if len(ask) == 0 {
			said := map[api.Warning]bool{} // a workload may move twice
			for _, item := range items {
				for _, w := range r.warnings[plan.Move{Workload: item.Workload, Host: item.To}] {
					if !said[w] {
						warnings, said[w] = append(warnings, w), true
					}
					for member := range strings.FieldsSeq(r.examined[item.Workload].With) { // a set's members may share one
						said[api.Warning{Workload: member, Finding: w.Finding}] = true
					}
				}
			}
			return warnings, ctx.Err()
		}
		options := map[string]workerapi.MoveOptions{}
		for _, item := range items {
			options[item.Workload] = item.Options
		}
		var inspections errgroup.Group
		inspections.SetLimit(min(sources*inspectionsPerHost, maxInspections))
		for _, move := range ask {
			inspections.Go(func() error {
				once, cancel := context.WithTimeout(ctx, startLimit)
				defer cancel()
				var examined moves.Examination
				w, err := ps.moves.Movable(move.Workload, moves.Anywhere) // a return would lift its target's cordon
				if err == nil && w.Owner == move.Host {                   // an earlier wave would have taken it away
					r.accept(move)
					return ctx.Err()
				} else if err == nil {
					examined, err = ps.moves.Examine(once, w, api.MigrateRequest{To: move.Host, Options: options[move.Workload], Plan: name})
				}
				r.note(move, examined, err)
				return ctx.Err()
			})
		}
		if err := inspections.Wait(); err != nil {
			return nil, err
		}
	}
}

// annotate adds a wait reason to each item whose check failed temporarily. It returns the moves that the doctor has yet
// to check, and the number of their source hosts.
func (r *rehearsal) annotate(items []api.PlanResult) (ask []plan.Move, sources int) {
	from := map[string]bool{}
	for i, item := range items {
		move := plan.Move{Workload: item.Workload, Host: item.To}
		switch err, known := r.inspected[move]; {
		case item.From == "": // it does not move
		case !known:
			ask, from[item.From] = append(ask, move), true
		case err != nil: // not refused: the plan would try again
			why := reason.Reason{Code: reason.WaitsToRetry, Text: err.Error(), Command: errs.NextOf(err)}
			items[i].Reason, items[i].Reasons = why.Text, []reason.Reason{why}
		}
	}
	return ask, len(from)
}

func (r *rehearsal) accept(move plan.Move) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inspected[move] = nil
}

func (r *rehearsal) note(move plan.Move, examined moves.Examination, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.inspected[move] = err; !plan.Refusal(err) {
		r.warnings[move] = api.WarningsOf(move.Workload, examined.OwnFindings())
		r.examined[move.Workload] = plan.Seen{Target: move.Host, Files: examined.Inventory.Dirty, With: strings.Join(examined.OtherMembers(), " "), Cold: examined.Cold()}
		return
	}
	for _, m := range refusedMoves(move, err) {
		r.refused[m] = err.Error()
	}
	if r.refusals[move.Workload]++; r.refusals[move.Workload] == manyRefusals {
		move.Host = plan.Anywhere
		r.refused[move] = fmt.Sprintf("the best %d refuse it, and only a real drain asks the others; the last: %v", manyRefusals, err)
	}
}
