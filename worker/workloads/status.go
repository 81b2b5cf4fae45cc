package workloads

import (
	"context"
	"slices"
	"strings"

	"drover/internal/workload"
	"drover/worker/cgroup"
	"drover/worker/stat"
)

// Workloads returns the status of every workload on this host, sorted by name.
func (h *Host) Workloads(context.Context) ([]workload.Status, error) {
	h.mu.Lock()
	var listed []*entry
	for _, e := range h.all {
		if e.rec.State != gone && e.rec.State != reserved {
			listed = append(listed, e)
		}
	}
	h.mu.Unlock()
	slices.SortFunc(listed, func(a, b *entry) int { return strings.Compare(a.name, b.name) })
	all := make([]workload.Status, len(listed))
	for i, e := range listed {
		all[i] = h.status(e)
	}
	return all, nil
}

// Get returns the status of one workload.
func (h *Host) Get(_ context.Context, name string) (workload.Status, error) {
	e, err := h.known(name)
	if err != nil {
		return workload.Status{}, err
	}
	return h.status(e), nil
}

// status combines the record with current data from /proc.
func (h *Host) status(e *entry) workload.Status {
	h.mu.Lock()
	r, trouble, ailing := e.rec, e.trouble, e.troubleSince
	h.mu.Unlock()
	s := workload.Status{
		Name: e.name, Spec: r.Spec, Epoch: r.Epoch, State: r.State, Migration: r.Migration, Started: r.Started, Exited: r.Exited, Signal: r.Signal,
	}
	s.Root = r.Place.Root
	if r.State == workload.Exited && r.ExitKnown && r.Signal == 0 {
		s.ExitCode = &r.ExitCode
	}
	if !r.alive() {
		s.Migration, s.Restartable = "", r.Service.Name != "" && (!r.Service.Disarmed || r.Service.Returns)
		return s
	}
	s.Pid, s.Cgroup, s.Trouble, s.TroubleSince = r.Pid, r.Place.Cgroup, trouble, ailing
	s.Pinned = r.Service.Pinned
	s.OutputHeld = r.OutputHeld
	s.Abandoned = r.isAbandoned() && !r.isOnlyHeld()
	resident := int64(0)
	pids, _ := cgroup.Group(r.Place.Cgroup).Pids()
	for _, pid := range pids {
		if p, err := stat.Read(pid); err == nil {
			s.Processes++
			s.Threads += p.Threads
			resident += p.RSS
		}
	}
	m := e.memory.Read(pids, resident, r.State == workload.Running || r.State == workload.Stopped)
	s.RSS, s.Apart = m.Distinct, m.Apart
	if s.State != workload.Migrating && s.State != workload.HeldState && r.Role != "" {
		s.Migration = ""
	}
	return s
}
