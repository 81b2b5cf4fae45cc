package records

import "drover/worker/driver/container/compose"

// Project returns the compose service of the place's container, and the container's name. Both are zero for a workload
// of no project.
func (p Place) Project() (s compose.Service, container string) {
	if c := p.Container; c != nil && c.Compose.Project != "" {
		return c.Compose, c.Name
	}
	return s, ""
}

// ProjectName returns the name of the workload's compose project, or "".
func (r Record) ProjectName() string {
	s, _ := r.Place.Project()
	return s.Project
}

// Members returns the records of a compose project's workloads that are on this host or on their way to it.
func (s *Store) Members(name string) (all []Record) {
	for _, r := range s.Others("") {
		if name != "" && r.ProjectName() == name {
			all = append(all, r)
		}
	}
	return all
}
