package workload

// Project is a host's report on the compose project of a workload's container.
type Project struct {
	Name string `json:"name"`
	// After names the workloads that the container depends on, also through other services.
	After []string `json:"after,omitempty"`
	// Grew says that the project has a running container which the host does not follow.
	Grew bool `json:"grew,omitempty"`
	// Done says that the container is not meant to run: it has done its one job, or is no longer part of the project.
	Done bool `json:"done,omitempty"`
}

// ProjectName returns the name of the workload's compose project, or "".
func (s Status) ProjectName() string {
	if s.Project == nil {
		return ""
	}
	return s.Project.Name
}

// CarriedByProject is the End.Detail of a member that did not run when its compose project changed hosts. No host has a
// record of such a workload: the running members carry its container and volumes. Records have it as a mark, so it must
// not change.
const CarriedByProject = "its compose project carries it"

// IsCarried reports whether the end has the detail CarriedByProject. e may be nil.
func (e *End) IsCarried() bool { return e != nil && e.Detail == CarriedByProject }
