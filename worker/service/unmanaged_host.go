package service

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
	"drover/worker/host/mounts"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
)

// managersWithin is how long Unmanaged waits for systemd and the container managers. Without their answers it also
// lists one-off jobs, and cannot name containers.
const managersWithin = 5 * time.Second

// Unmanaged lists the services and containers that run on this host and are not drover's workloads.
func (h *Host) Unmanaged(ctx context.Context) (_ []workerapi.Service, err error) {
	host := hostSurvey{Systemd: supervisor.Booted(), Managed: map[string]bool{}}
	ours := []string{string(cgroup.For(h.here.Mount, ""))}
	note := func() {
		for _, r := range h.here.Store.All() {
			if r.State == records.Gone {
				continue
			}
			host.Managed[r.Service.Name], host.Managed[r.Service.Unit] = true, true // also between two trees
			if r.Place.Cgroup != "" && (r.Alive() || r.State == records.Reserved) {
				ours = append(ours, r.Place.Cgroup)
			}
		}
	}
	managed := func(group string) bool {
		return slices.ContainsFunc(ours, func(top string) bool { return mounts.Below(top, filepath.Join(h.here.Mount, group)) })
	}
	note()
	if host.Processes, err = unmanagedProcesses(managed); err != nil {
		return nil, err
	}
	note() // a workload may have arrived meanwhile
	host.Processes = slices.DeleteFunc(host.Processes, func(p unmanagedProcess) bool { return managed(p.Cgroup) })

	ctx, cancel := context.WithTimeout(ctx, managersWithin)
	defer cancel()
	if host.Systemd {
		if host.Jobs, err = supervisor.Jobs(ctx); err != nil {
			h.here.Log.Warn("cannot tell systemd's jobs from its services", "error", err)
		}
	}
	host.Containers = map[string]string{}
	for _, m := range supervisor.Managers() {
		if m.CgroupMark == "" || !slices.ContainsFunc(host.Processes, func(p unmanagedProcess) bool {
			return strings.Contains(p.Cgroup, m.CgroupMark) && manager.IDIn(p.Cgroup) != "" && p.Monitors == ""
		}) {
			continue
		}
		names, err := m.Runner.Names(ctx)
		maps.Copy(host.Containers, names)
		if err != nil {
			h.here.Log.Warn("cannot name the containers of a manager", "manager", m.Name, "error", err)
		}
	}
	return h.withProjects(ctx, host.Services()), nil
}

// Locate returns the status that the running tree of spec would have if it were adopted. It changes nothing.
func (h *Host) Locate(ctx context.Context, spec workload.Spec) (workload.Status, error) {
	t, err := h.driver(spec).Lifecycle.Locate(ctx, h.here, spec)
	return workload.Status{Name: spec.Name, Spec: spec, State: workload.Running, Pid: t.Pid, Cgroup: t.Cgroup}, err
}
