package moves

import (
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/internal/sets"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Cold reports whether the examination is that of a cold move.
func (e Examination) Cold() bool { return e.Inventory.Cold }

// modeOf returns how a request may move a workload. Only a plan uses the workload's fallback.
func modeOf(w record.Workload, req api.MigrateRequest) migration.Mode {
	mode, planned := req.Options.Mode, req.Plan != ""
	switch {
	case mode == migration.Cold:
		return mode
	case req.Options.LeavesStopped(), planned && w.Spec.Fallback == workload.Stay:
		return migration.Live
	case mode == "" && planned && w.Spec.Fallback == workload.MoveCold:
		return migration.Auto
	}
	return mode
}

// checkModes is the target's part of Examine, for the kinds of move that the set's mode allows.
func (mv *Moves) checkModes(ctx context.Context, all *set, to string) (Examination, error) {
	if all.mode == migration.Cold {
		return mv.checkTargets(ctx, all.forCold(""), to)
	}
	live, refused := mv.checkTargets(ctx, all, to)
	if all.mode != migration.Auto || refused == nil || errs.KindOf(refused) != errs.Refused {
		return live, refused
	}
	if all.picks && !live.unmovable() {
		if _, err := mv.checkTargets(ctx, all, Anywhere); err == nil { // the plan will move it live to another host
			return live, refused
		}
	}
	why, _ := live.Objections()
	if why == "" {
		why = refused.Error()
	}
	return mv.checkTargets(ctx, all.forCold(why), to)
}

// picksTargets reports whether a request is from a plan that tries another host after a refusal. A plan that is not
// recorded, as in a dry run, is assumed to do so.
func (mv *Moves) picksTargets(req api.MigrateRequest) (picks bool) {
	mv.node.Read(func(s *record.State) {
		p, recorded := s.Plans[req.Plan]
		picks = req.Plan != "" && (!recorded || p.Spec.Drain != "" && len(p.Spec.DrainTo) != 1)
	})
	return picks
}

// forCold returns the set with the inventories of a cold move. If the cold move is a fallback, notLive says why a live
// move is impossible.
func (s *set) forCold(notLive string) *set {
	cold := &set{members: slices.Clone(s.members), mode: migration.Cold, keeps: s.keeps, drains: s.drains}
	inventories := map[string]workerapi.Inventory{}
	for i, m := range s.members {
		inventories[m.Name], cold.members[i].inv = m.inv, m.inv.ForCold()
	}
	if len(s.members) > 1 {
		cold.ranks = sets.Ranks(inventories)
	}
	if first := &cold.members[0]; notLive != "" {
		first.inv.Findings = slices.Insert(first.inv.Findings, 0, workerapi.Finding{
			Check: workerapi.CheckCold, Host: first.Owner, Verdict: workerapi.Go, Grade: workerapi.Warning, Detail: "it cannot move live: " + notLive,
		})
	}
	return cold
}
