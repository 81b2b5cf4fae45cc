package moves

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// A live move that fails in its dump or its restore is repeated cold, to the same target, if its request or the workload's
// fallback allows that. In a set only the member that has failed restarts, with those that cannot do without it. So each
// attempt has fewer live members than the one before.

// A repeat is tried for repeatWithin while hosts do not answer, every repeatEvery.
const repeatWithin, repeatEvery = 2 * time.Minute, time.Second

// requestToRepeat returns record.Migration.Request for a member of a move.
func (mv *Moves) requestToRepeat(ctx context.Context, m examinedMember, req api.MigrateRequest) *api.MigrateRequest {
	if m.exam.Cold() || m.exam.Inventory.Paused || modeOf(m.Workload, req) != migration.Auto || mv.mayAdmitCold(ctx, m.Workload, req) != nil {
		return nil
	}
	return &req
}

// attempt is the migrations of a set that were rolled back together, by workload.
type attempt map[string]record.Migration

// hasFailedLive reports whether a migration was rolled back because its own workload could not be carried live.
func hasFailedLive(m record.Migration) bool {
	i := slices.IndexFunc(m.Transitions, func(t api.Transition) bool { return t.Phase == migration.Aborted || t.Phase == migration.Reclaimed })
	switch {
	case m.Options.IsCold() || i < 0:
		return false
	case m.NotLive:
		return true
	case m.Transitions[i].Note == record.WithSet:
		return false
	case m.Verdict() == migration.Reclaim: // the restored copy has died
		return true
	}
	hangsInRestore := func(a api.Answer) bool {
		return a.Role == migration.Target && a.Step == workerapi.StepStaged && a.Silent.IsZero()
	}
	return m.Code == reason.CutOverTooLong && slices.ContainsFunc(m.Transitions[i].Answers, hangsInRestore)
}

// request returns what to ask for next. ok is false if a cold move would not help, or is not allowed.
func (a attempt) request() (req api.MigrateRequest, ok bool) {
	for _, m := range a {
		if !hasFailedLive(m) {
			continue
		}
		if m.Request == nil {
			return req, false
		}
		req, ok = *m.Request, true
		req.To = m.Target
	}
	return req, ok
}

// restarts returns the members that move cold in the next attempt.
func (a attempt) restarts() reasons {
	cold := reasons{}
	for name, m := range a {
		switch {
		case hasFailedLive(m):
			cold[name] = fmt.Sprintf("its move %s was rolled back: %s", m.ID, m.Reason)
		case m.Options.IsCold():
			cold[name] = fmt.Sprintf("it had to restart in its move %s", m.ID)
		}
	}
	return cold
}

// dueAttempts returns the attempts whose repeat is due and whose rollback is complete, by their least id.
func dueAttempts(s *record.State) map[migration.ID]attempt {
	all := map[migration.ID]attempt{}
	for id, m := range s.Migrations {
		if !m.Repeat.Due || !m.Phase.Final() || len(s.Mates(m)) > 0 {
			continue
		}
		first := slices.Min(append([]migration.ID{id}, m.With...))
		if all[first] == nil {
			all[first] = attempt{}
		}
		all[first][m.Workload] = m
	}
	return all
}

// repeatAll settles each repeat that becomes due, until ctx is done.
func (mv *Moves) repeatAll(ctx context.Context) {
	due := func() (all map[migration.ID]attempt) {
		mv.node.Read(func(s *record.State) { all = dueAttempts(s) })
		return all
	}
	wait.Serve(ctx, mv.node.Changed, due, func(_ migration.ID, a attempt) { mv.settleRepeat(ctx, a) })
}

// settleRepeat admits the next attempt in the name of whoever asked for the first, or records that there is none.
func (mv *Moves) settleRepeat(ctx context.Context, a attempt) {
	m := a[slices.Min(slices.Collect(maps.Keys(a)))]
	author, _ := pki.ParsePrincipal(m.By)
	ctx = link.WithPeer(ctx, author)
	outcome := record.NoRepeat{Migration: m.ID}
	if req, ok := a.request(); ok {
		asking, cancel := context.WithTimeout(ctx, repeatWithin)
		defer cancel()
		err := mv.repeat(asking, a, req)
		for isPassing(err) && wait.Sleep(asking, repeatEvery) {
			err = mv.repeat(asking, a, req)
		}
		if err == nil || ctx.Err() != nil {
			return // what is still due is settled next, by this leader or another
		}
		outcome.Refused = err.Error()
	}
	if err := mv.node.Record(ctx, outcome); err != nil && errs.KindOf(err) != errs.Conflict {
		wait.Sleep(ctx, repeatEvery)
	}
}

func isPassing(err error) bool {
	return err != nil && (errs.KindOf(err) == errs.Unavailable || errs.KindOf(err) == errs.Timeout)
}

// repeat admits the attempt that follows a, unless the circumstances have changed.
func (mv *Moves) repeat(ctx context.Context, a attempt, req api.MigrateRequest) error {
	for _, m := range a {
		if err := mv.mayRepeat(m); err != nil {
			return err
		}
	}
	_, err := mv.migrate(ctx, req, a, func(workerapi.Inventory) error { return nil })
	return err
}

func (mv *Moves) mayRepeat(m record.Migration) error {
	var w record.Workload
	var isCancelled bool
	mv.node.Read(func(s *record.State) {
		w = s.Workloads[m.Workload]
		isCancelled = m.Plan != "" && s.Plans[m.Plan].State == api.PlanCancelled
	})
	switch {
	case isCancelled:
		return errs.New(errs.Conflict, "plan %s was cancelled", m.Plan)
	case w.Owner != m.Source:
		return errs.New(errs.Conflict, "%s is no longer on %s", m.Workload, m.Source)
	case time.Now().After(m.Deadline):
		return errs.New(errs.Conflict, "its deadline has passed")
	case hasFailedLive(m) && w.Spec.Fallback != workload.MoveCold:
		return node.StillEntitled(mv.node, m.By, api.NeedOperator)
	}
	return nil
}
