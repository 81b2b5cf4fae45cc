package record

import (
	"slices"

	"drover/coordinator/api"
)

// staleAfter returns a maintenance's stale workloads as the step leaves them. It does not change its argument.
func (p MaintenanceStep) staleAfter(before *api.Staleness) *api.Staleness {
	if p.Stale != nil {
		return p.Stale
	}
	if p.Restart == nil || before == nil {
		return before
	}
	after := api.Staleness{Workloads: slices.Clone(before.Workloads), Unknown: before.Unknown}
	for i, w := range after.Workloads {
		if w.Name == p.Restart.Name {
			after.Workloads[i] = *p.Restart
		}
	}
	return &after
}

// restarting returns the members of a group that maintenances are restarting.
func (s *State) restarting(group string) (names []string) {
	for _, m := range s.Maintenances {
		if m.Stale == nil || !m.Ended.IsZero() {
			continue
		}
		for _, w := range m.Stale.Workloads {
			if w.Step == api.StaleRestarting && s.Workloads[w.Name].Group == group {
				names = append(names, w.Name)
			}
		}
	}
	return names
}
