package container

import (
	"os"
	"path/filepath"

	"drover/worker/driver/container/manager"
	"drover/worker/records"
	"drover/worker/resources"
)

// docker chooses a container's id, and with it its cgroup, only when it creates the container. The filler and the restore
// have begun by then. They get the path of a link, which leads to the cgroup once there is one.

func cgroupLink(h *resources.Host, name string) string {
	return filepath.Join(h.RunDir, "cgroup-"+name)
}

// plannedCgroup returns the cgroup of a container that does not exist yet. The dot makes a walk follow the link.
func plannedCgroup(h *resources.Host, name string) string { return cgroupLink(h, name) + "/." }

// recordChosen saves what the manager has chosen for r's planned container.
func (s *arrival) recordChosen(r *records.Record, c manager.Container) error {
	if !r.Place.Container.IsPlanned() {
		return s.recordLayer(r, c.Layer)
	}
	stored := s.Host.Store.Get(r.Spec.Name)
	for _, r := range []*records.Record{r, &stored} {
		r.Place.Container, r.Place.Cgroup, r.Service.Name = &c, filepath.Join(s.Host.Mount, c.Cgroup), c.ID
	}
	if err := s.Host.Store.Put(stored); err != nil {
		return err
	}
	link := cgroupLink(s.Host, r.Spec.Name)
	if err := os.RemoveAll(link); err != nil {
		return err
	}
	return os.Symlink(r.Place.Cgroup, link)
}

// recordLayer records where the manager has put the writable layer. A RECLAIM needs proof that it has not changed, also
// after the manager has stopped listing the container.
func (s *arrival) recordLayer(r *records.Record, layer string) error {
	c := *r.Place.Container
	movesLive := r.State == records.Reserved && r.Migration != "" && r.Cold == nil
	if !movesLive || c.Pod != nil {
		return nil
	}
	c.Layer = layer
	stored := s.Host.Store.Get(r.Spec.Name)
	r.Place.Container, stored.Place.Container = &c, &c
	return s.Host.Store.Put(stored)
}
