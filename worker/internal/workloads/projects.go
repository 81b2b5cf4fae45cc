package workloads

import (
	"context"
	"slices"
	"strings"

	workerapi "drover/worker/api"
	"drover/worker/internal/container/project"
)

// withProjects says which of the unmanaged services belong to compose projects.
func (h *Host) withProjects(ctx context.Context, services []workerapi.Service) []workerapi.Service {
	all, _ := project.List(ctx) // a host without dockerd has no projects
	for i, s := range services {
		if name, is := strings.CutPrefix(s.Name, "docker:"); is {
			c := all.Named(name)
			services[i].Project, services[i].Published = c.Service.Project, c.Published
		}
	}
	return slices.Clip(services)
}
