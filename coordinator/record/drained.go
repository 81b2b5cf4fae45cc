package record

import "slices"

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
