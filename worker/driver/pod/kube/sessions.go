package kube

import (
	"slices"
	"time"

	"drover/internal/linux/proc"
	"drover/worker/driver/container/manager"
	"drover/worker/tree/cgroup"
)

// ProbeTime is the age up to which a process that was started from outside may well be a probe.
const ProbeTime = time.Second

// Sessions returns the first process of each `kubectl exec` and each running probe in a container. root is the
// container's own first process, and group the directory of its cgroup.
func Sessions(root int, group string) (all []proc.Process) {
	pids := proc.InCgroup(group)
	for _, pid := range pids {
		if p, err := proc.Stat(pid); err == nil && pid != root && !slices.Contains(pids, p.Parent) && !slices.Contains(proc.Below(root), pid) {
			all = append(all, p)
		}
	}
	return all
}

// noteSessions reports the sessions of the whole pod, which a move ends, and warns of the container's own.
func noteSessions(e *manager.Inspection) {
	mount, _ := cgroup.Mount() // without it no container runs
	e.Report.EndsSessions = true
	for _, c := range PodContainers(e.Container) {
		for _, p := range Sessions(c.Pid, mount+c.Cgroup) {
			if e.Report.Sessions = append(e.Report.Sessions, proc.Below(p.Pid)...); c.ID == e.Container.ID && p.Age() > ProbeTime {
				e.Note("let it finish first, if it matters", "a move ends the exec session that runs %q, as an eviction would", p.Comm)
			}
		}
	}
}
