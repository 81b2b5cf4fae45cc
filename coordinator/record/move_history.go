package record

import (
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// moveHistory is State.Migrations as a history of moves: it limits how many are kept, and reports what went wrong in
// them. It reads no other part of the record.
type moveHistory map[migration.ID]Migration

// warningsOf returns the warnings of migrations that move together, each once. The first member of a set repeats the
// other members' warnings, prefixed with their names. Those repeats are left out.
func (h moveHistory) warningsOf(set []migration.ID) (all []api.Warning) {
	for _, id := range set {
		m := h[id]
		for _, w := range api.WarningsOf(m.Workload, m.Findings) {
			ofOther := func(other migration.ID) bool {
				return other != id && w.Repeats(h[other].Workload)
			}
			if !slices.ContainsFunc(set, ofOther) && !slices.ContainsFunc(all, func(o api.Warning) bool { return o.Finding == w.Finding }) {
				all = append(all, w)
			}
		}
	}
	return all
}

// rollbacks returns a warning for each move of these plans that was rolled back.
func (h moveHistory) rollbacks(plans map[string]bool) (all []api.Warning) {
	for id, m := range h {
		if m.Plan != "" && plans[m.Plan] && m.Phase == migration.RolledBack {
			all = append(all, api.Warning{Workload: m.Workload, Finding: workerapi.Finding{
				Check: "move", Host: m.Target, Verdict: workerapi.Go, Grade: workerapi.Warning,
				Detail: "it was rolled back: " + m.Reason, Mend: "drover show " + string(id),
			}})
		}
	}
	slices.SortFunc(all, func(a, b api.Warning) int { return strings.Compare(a.Mend, b.Mend) })
	return all
}

// prune deletes ended migrations except for the newest maxEnded.
func (h moveHistory) prune() {
	if len(h) <= maxEnded {
		return
	}
	var ended []Migration
	for _, m := range h {
		if m.Phase.Final() {
			ended = append(ended, m)
		}
	}
	slices.SortFunc(ended, func(a, b Migration) int {
		return int(int64(a.Transitions[0].Index) - int64(b.Transitions[0].Index))
	})
	for _, m := range ended[:max(0, len(ended)-maxEnded)] {
		delete(h, m.ID)
	}
}
