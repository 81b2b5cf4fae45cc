package render

import (
	"io"
	"slices"

	"drover/coordinator/api"
	"drover/internal/model/migration"
)

// FollowedPlan is a plan with what its text needs besides. Its JSON is that of the plan.
type FollowedPlan struct {
	api.Plan
	Sets  map[string]string              `json:"-"` // the set of each workload; empty to list the members one by one
	Moves map[migration.ID]api.Migration `json:"-"` // the finished migrations, as far as they are known
}

// Progress returns the plan with one move for each set.
func (v FollowedPlan) Progress() PlanProgress {
	if len(v.Sets) > 0 {
		v.Items = v.bySet()
	}
	return PlanProgress(v.Plan)
}

// WriteText implements View.
func (v FollowedPlan) WriteText(w io.Writer) { Plan(v.Progress()).write(w, v.Moves) }

// bySet returns the plan's moves, with one for all members of a set that fare alike.
func (v FollowedPlan) bySet() (rows []api.PlanResult) {
	members := map[string][]api.PlanResult{}
	for _, item := range v.Items {
		if set := v.Sets[item.Workload]; set != "" {
			members[set] = append(members[set], item)
		}
	}
	listed := map[string]bool{}
	for _, item := range v.Items {
		set := v.Sets[item.Workload]
		if listed[set] {
			continue
		}
		if one, alike := v.asOne(members[set]); alike {
			item, listed[set] = one, true
			item.Workload = "set/" + set
		}
		rows = append(rows, item)
	}
	return rows
}

// asOne returns the move that stands for those of a set's members: the one with the longest pause. They are not alike if
// one has not been made, or goes between other hosts.
func (v FollowedPlan) asOne(members []api.PlanResult) (one api.PlanResult, alike bool) {
	if len(members) < 2 {
		return one, false
	}
	one = members[0]
	for _, m := range members {
		switch {
		case m.State == "waiting":
		case m.State != "moving" && m.State != "moved", one.State != "waiting" && (m.From != one.From || m.To != one.To):
			return one, false
		case one.State == "waiting" || v.Moves[m.Migration].Blackout > v.Moves[one.Migration].Blackout:
			one = m
		}
	}
	if slices.ContainsFunc(members, func(m api.PlanResult) bool { return m.State != one.State }) {
		one.State = "moving"
	}
	return one, true
}
