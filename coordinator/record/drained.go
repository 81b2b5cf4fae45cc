package record

import (
	"slices"

	"drover/coordinator/api"
)

// maxDrained bounds Workload.Drained.
const maxDrained = 8

// drainedAfter returns the value of w.Drained once migration m is done: the hosts to which w can be returned. A move
// back to one of them shortens the list. Any other move outside a drain clears it, because the user chose that host.
func (s *State) drainedAfter(m Migration, w Workload) []string {
	before := w.Drained
	back := slices.Index(before, m.Target)
	switch {
	case !s.notesDrains():
		return nil
	case back >= 0:
		return slices.Clip(before[:back])
	case s.Plans[m.Plan].Spec.Drain == "":
		return nil
	}
	return slices.Concat(before[max(0, len(before)+1-maxDrained):], []string{m.Source})
}

// TakesBack reports whether a running drain brings a workload back to a host that it empties. The host's cordon does not
// keep such a move out.
func (s *State) TakesBack(plan, name, host string) bool {
	p := s.Plans[plan]
	return s.undoesDrains() && p.State == api.PlanRunning && slices.Contains(p.Spec.Drained(), host) &&
		slices.Contains(s.Workloads[name].Drained, host)
}
