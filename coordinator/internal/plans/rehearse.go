package plans

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/internal/moves"
	"drover/coordinator/plan"
	"drover/internal/errs"
	"drover/internal/reason"
	workerapi "drover/worker/api"
)

const (
	// A dry run has the doctor look at so many workloads together for each source, and at so many in all.
	looksPerHost = 8
	mostLooks    = 128
	// manyRefusals is after how many hosts that refuse a workload a dry run asks no further one.
	manyRefusals = 32
)

// refusedMoves returns the moves that the refusal of one speaks against.
func refusedMoves(m plan.Move, err error) []plan.Move {
	if errors.As(err, new(moves.UnmovableError)) {
		return []plan.Move{m, {Workload: m.Workload, Host: plan.Anywhere}}
	}
	return []plan.Move{m}
}

// rehearsal is what the doctor has said in a dry run.
type rehearsal struct {
	mu       sync.Mutex
	looked   map[plan.Move]error
	refused  map[plan.Move]string
	refusals map[string]int // by workload
	seen     map[string]plan.Seen
	warnings map[plan.Move][]api.Warning
}

// rehearse reports what a plan would do, with the doctor's word on each move. While the doctor refuses moves, their
// workloads are placed anew: the plan does the same.
func (ps *Plans) rehearse(ctx context.Context, spec api.PlanSpec, s plan.State) (api.DrainReport, error) {
	s.Refused = map[plan.Move]string{}
	r := rehearsal{looked: map[plan.Move]error{}, refused: s.Refused, refusals: map[string]int{}, seen: map[string]plan.Seen{}}
	r.warnings = map[plan.Move][]api.Warning{}
	for {
		report := plan.Rehearse(spec, s, r.seen)
		ask, sources := r.annotate(report.Items)
		if len(ask) == 0 {
			for _, item := range report.Items {
				report.Warnings = append(report.Warnings, r.warnings[plan.Move{Workload: item.Workload, Host: item.To}]...)
			}
			return report, ctx.Err()
		}
		options := map[string]workerapi.MoveOptions{}
		for _, item := range report.Items {
			options[item.Workload] = item.Options
		}
		var looks errgroup.Group
		looks.SetLimit(min(sources*looksPerHost, mostLooks))
		for _, move := range ask {
			looks.Go(func() error {
				once, cancel := context.WithTimeout(ctx, startLimit)
				defer cancel()
				var seen moves.Examination
				w, err := ps.moves.Movable(move.Workload, moves.Anywhere) // a return would lift its target's cordon
				if err == nil {
					seen, err = ps.moves.Examine(once, w, api.MigrateRequest{To: move.Host, Options: options[move.Workload], Plan: spec.Name})
				}
				r.note(move, seen, err)
				return ctx.Err()
			})
		}
		if err := looks.Wait(); err != nil {
			return report, err
		}
	}
}

// annotate says of items what they would wait for. It returns the moves that the doctor has yet to look at, and from
// how many hosts they are.
func (r *rehearsal) annotate(items []api.PlanResult) (ask []plan.Move, sources int) {
	from := map[string]bool{}
	for i, item := range items {
		move := plan.Move{Workload: item.Workload, Host: item.To}
		switch err, known := r.looked[move]; {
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

func (r *rehearsal) note(move plan.Move, seen moves.Examination, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.looked[move] = err; !plan.Refusal(err) {
		r.warnings[move] = api.WarningsOf(move.Workload, seen.OwnFindings())
		r.seen[move.Workload] = plan.Seen{Target: move.Host, Files: seen.Inventory.Dirty, With: strings.Join(seen.Mates(), " "), Cold: seen.Cold()}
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
