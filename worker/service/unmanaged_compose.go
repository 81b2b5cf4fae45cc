package service

import (
	"context"
	"slices"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/compose"
	"drover/worker/driver/supervisor"
	"drover/worker/jobs"
)

// withProjects says which of the unmanaged services belong to compose projects. It adds their containers that are between
// two restarts, and leaves out the units that only run compose.
func (h *Host) withProjects(ctx context.Context, services []workerapi.Service) []workerapi.Service {
	all, _ := compose.List(ctx) // a host without dockerd has no projects
	if len(all) == 0 {
		return services
	}
	for _, c := range all {
		find := workload.Find{Container: "docker:" + c.Name}
		isMember := false
		i := slices.IndexFunc(services, func(s workerapi.Service) bool { return s.Find == find })
		for _, r := range h.here.Store.Members(c.Service.Project) {
			if _, name := r.Place.Project(); name == c.Name { // it was created anew, and is not followed yet
				find = r.Spec.Find
				isMember = true
			}
		}
		if i < 0 && c.State == "restarting" && !isMember {
			i = len(services)
			services = append(services, workerapi.Service{Name: find.Container, Kind: workerapi.ServiceContainer})
		}
		if i >= 0 {
			services[i].Find, services[i].Project, services[i].Published = find, c.Service.Project, c.Published
		}
	}
	units, _ := supervisor.OpenUnits(ctx) // without an answer, every unit is listed
	defer units.Close()
	starters, _ := jobs.ProjectUnits(ctx, units, nil)
	for _, j := range starters {
		if slices.ContainsFunc(all, func(c compose.Container) bool { tie, _ := j.ProjectTie(c.Service); return tie == jobs.Clear }) {
			services = slices.DeleteFunc(services, func(s workerapi.Service) bool { return s.Name == j.Unit })
		}
	}
	return services
}
