package record

import "slices"

// maxDrained bounds Workload.Drained.
const maxDrained = 8

// drainedAfter returns the hosts that a workload can be returned to once a migration of it is done. A move that no
// drain made puts it where somebody wants it.
func (s *State) drainedAfter(m Migration, w Workload) []string {
	before := w.Drained
	back := slices.Index(before, m.Target)
	switch {
	case s.FormatNow() < 3:
		return nil
	case back >= 0:
		return slices.Clip(before[:back])
	case s.Plans[m.Plan].Spec.Drain == "":
		return nil
	}
	return slices.Concat(before[max(0, len(before)+1-maxDrained):], []string{m.Source})
}
