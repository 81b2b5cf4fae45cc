package record

import (
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/migration"
)

// PlanWarnings returns what the doctor has said of the moves of a plan, as long as the record has their migrations.
func (s *State) PlanWarnings(p api.Plan) (all []api.Warning) {
	for _, item := range p.Items {
		if m, ok := s.Migrations[item.Migration]; ok {
			all = append(all, s.warningsOf(m, func(id migration.ID) bool {
				return slices.ContainsFunc(p.Items, func(other api.PlanResult) bool { return other.Migration == id })
			})...)
		}
	}
	return all
}

// warningsOf returns a migration's warnings. The first of a set also has those of the others, after their names. They are
// left out for those that are listed anyway.
func (s *State) warningsOf(m Migration, listed func(migration.ID) bool) []api.Warning {
	return slices.DeleteFunc(api.WarningsOf(m.Workload, m.Findings), func(w api.Warning) bool {
		return slices.ContainsFunc(m.With, func(id migration.ID) bool {
			return strings.HasPrefix(w.Detail, s.Migrations[id].Workload+": ") && listed(id)
		})
	})
}

// MaintenanceWarnings returns the warnings of a maintenance's plans, from the oldest on.
func (s *State) MaintenanceWarnings(m api.Maintenance) (all []api.Warning) {
	for _, p := range s.plansOf(m) {
		all = append(all, s.PlanWarnings(p)...)
	}
	return all
}

// MaintenanceMoves returns the moves that a maintenance has completed and the workloads that it has left on their hosts,
// as long as the record has them.
func (s *State) MaintenanceMoves(m api.Maintenance) (all []api.MaintenanceMove) {
	for _, p := range s.plansOf(m) {
		for _, item := range p.Items {
			made, known := s.Migrations[item.Migration]
			move := api.MaintenanceMove{Workload: item.Workload, From: made.Source, To: made.Target, Way: api.WayLive, Pause: made.Blackout, Measured: true}
			switch w := s.Workloads[item.Workload]; {
			case known && made.Phase == migration.Done:
				if made.Options.IsCold() {
					move.Way = api.WayCold
				}
			case item.State == "skipped" && w.Stays() && slices.Contains(p.Spec.Drained(), w.Owner):
				move = api.MaintenanceMove{Workload: w.Name, From: w.Owner, Way: api.WayStays}
			default:
				continue
			}
			all = append(all, move)
		}
	}
	return all
}

// plansOf returns a maintenance's plans, from the oldest on.
func (s *State) plansOf(m api.Maintenance) (plans []api.Plan) {
	for name, p := range s.Plans {
		rest, its := strings.CutPrefix(name, m.Spec.Name+"-")
		what, _, _ := strings.Cut(rest, "-")
		if its && (what == "drain" || what == "return") && !p.Created.Before(m.Created) {
			plans = append(plans, p)
		}
	}
	slices.SortFunc(plans, func(a, b api.Plan) int { return a.Created.Compare(b.Created) })
	return plans
}
