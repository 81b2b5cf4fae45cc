package container

import (
	"context"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/host/mounts"
	"drover/worker/records"
	"drover/worker/resources"
)

// ProjectFiles implements driver.Inspector.
func (inspector) ProjectFiles(ctx context.Context, r records.Record) (manager.ProjectFiles, error) {
	projects, id := managerOf(r.Spec).Projects, manager.IDIn(r.Place.Cgroup)
	if c := r.Place.Container; projects == nil || id == "" || c != nil && (len(c.Definitions) == 0 || !r.Alive()) {
		return manager.ProjectFiles{}, nil
	}
	return projects.Files(ctx, id)
}

// hasVolumesOf fails if a service has ended since a workload's volumes were listed, and the workload would carry its
// container without its files.
func hasVolumesOf(s workload.Spec, rest *manager.ProjectRest) error {
	if rest == nil {
		return nil
	}
	for _, dir := range rest.Volumes {
		if !slices.ContainsFunc(s.Volumes, func(v workload.Volume) bool { return mounts.Below(mounts.Resolve(v.Host), mounts.Resolve(dir)) }) {
			return errs.New(errs.Conflict, "its compose project has changed, and it now carries %s too", dir).WithNext("try again")
		}
	}
	return nil
}

// shareHostFiles lets an incoming container count the files as brought that other members of its project have brought
// before it. Whichever leaves last then removes them.
func shareHostFiles(h *resources.Host, c *manager.Container, needs *workerapi.Container) {
	for _, other := range h.Store.All() {
		if other.Place.Container == nil || c.HostFiles == nil {
			continue
		}
		for brought, sum := range other.Place.Container.HostFiles {
			for path := range needs.Secrets {
				if mounts.Below(brought, path) && c.HostFiles[brought] == "" && other.State != records.Gone {
					c.HostFiles[brought] = sum
				}
			}
		}
	}
}

// makeWay calls manager.Projects.MakeWay for the incoming container.
func (s *arrival) makeWay(ctx context.Context) error {
	if projects := managerOf(s.Record.Spec).Projects; projects != nil {
		return projects.MakeWay(ctx, s.Record.Place.Container.Name)
	}
	return nil
}
