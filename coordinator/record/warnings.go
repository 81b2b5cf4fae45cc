package record

import (
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/migration"
)

// PlanWarnings returns the doctor's warnings about the moves of a plan, as long as the record has their migrations.
func (s *State) PlanWarnings(p api.Plan) (all []api.Warning) {
	said := map[migration.ID]bool{}
	for _, item := range p.Items {
		m, ok := s.Migrations[item.Migration]
		if !ok || said[item.Migration] {
			continue
		}
		set := slices.Sorted(slices.Values(append([]migration.ID{item.Migration}, m.With...))) // the others may not be marked yet
		for _, id := range set {
			said[id] = true
		}
		all = append(all, moveHistory(s.Migrations).warningsOf(set)...)
	}
	return all
}

// MaintenanceWarnings returns the warnings of a maintenance's plans, from the oldest on, each once. Then come its moves
// that were rolled back: they may have paused their workloads, and a second try hides them from the plans.
func (s *State) MaintenanceWarnings(m api.Maintenance) (all []api.Warning) {
	said, plans := map[api.Warning]bool{}, map[string]bool{}
	for _, p := range s.plansOf(m) {
		plans[p.Spec.Name] = true
		for _, w := range s.PlanWarnings(p) {
			if !said[w] {
				all, said[w] = append(all, w), true
			}
		}
	}
	return append(all, moveHistory(s.Migrations).rollbacks(plans)...)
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
