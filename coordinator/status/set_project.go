package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"drover/coordinator/record"
)

// OfProject returns the name of the set for a compose project on a host: that of its members, or else the project's own.
// If another set or workload has that, the host's name is added. projectOf returns what a workload's host says of it.
func OfProject(s *record.State, project, host string, projectOf func(record.Workload) string) string {
	taken := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(s.Workloads)) {
		w := s.Workloads[name]
		set := w.SetName()
		if w.Owner != host || w.Project() != project && projectOf(w) != project {
			taken[name], taken[set] = true, true
		} else if set != "" {
			return set
		}
	}
	name := strings.TrimRight(project, "-_")
	if taken[name] {
		name = OnHost(project, host)
	}
	for n := 2; taken[name]; n++ {
		name = fmt.Sprintf("%s-%d", OnHost(project, host), n)
	}
	return name
}

// OnHost returns the name of the set for a project that cannot have its own.
func OnHost(project, host string) string {
	return strings.TrimRight(fmt.Sprintf("%.32s-%.24s", project, host), "-")
}
