package record

import (
	"slices"
)

// projectOf returns the other members of w's compose project, if that was adopted as a whole.
func projectOf(s *State, w Workload) []Workload {
	project := w.Project()
	if project == "" {
		return nil
	}
	return slices.DeleteFunc(s.SetOf(w), func(m Workload) bool { return m.Project() != project })
}

// lacksProjectProtection reports whether w's project has a protection that w does not share.
func lacksProjectProtection(s *State, w Workload) bool {
	return s.notesDueProtections() && (w.Protection == nil || len(w.Protection.With) == 0) &&
		slices.ContainsFunc(projectOf(s, w), func(m Workload) bool { return m.Protection != nil })
}

// updateDue sets ProtectionDue in the project of a workload whose protection has just been set or removed.
func updateDue(s *State, name string) {
	w := s.Workloads[name]
	for _, m := range append(projectOf(s, w), w) {
		missedIt := m.Ended() && w.Protection != nil && (m.Protection != nil || w.Protection.Since.After(m.Since))
		if due := m.Name != name && (m.ProtectionDue || missedIt) && lacksProjectProtection(s, m); due != m.ProtectionDue {
			m.ProtectionDue = due
			s.put(m)
		}
	}
}
