package service

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// unmanagedProcess is a living process that is neither drover's nor a workload's.
type unmanagedProcess struct {
	Pid, Parent int
	Comm        string
	Cgroup      string // below the mount point
	Ports       []listeningPort
	// Monitors is, for a conmon process, the id of the container whose streams and published ports it holds. Otherwise
	// it is "".
	Monitors string
}

// hostSurvey holds the facts about a host from which Services works out its services.
type hostSurvey struct {
	Processes []unmanagedProcess
	// Systemd says that the units in the cgroups' names exist. Jobs are those that run once and are not done yet.
	Systemd bool
	Jobs    map[string]bool
	// Containers has the names of the containers of root's docker and podman, by id.
	Containers map[string]string
	// Managed has the units and the ids of containers that are workloads.
	Managed map[string]bool
}

var (
	// containerGroup matches the part of a cgroup's path that its manager makes for a container.
	containerGroup = regexp.MustCompile(`/(libpod|docker|cri-containerd|crio|nerdctl|kubepods[^/]*(?:/[^/]+)*)[-/](?:payload-)?([0-9a-f]{64})`)
	machineGroup   = regexp.MustCompile(`/(?:(lxc)(?:\.payload[./]|/)([^/]+)|(machine)-([^/]+)\.scope|systemd-(nspawn)@([^/]+)\.service)`)
	unitGroup      = regexp.MustCompile(`^(?:/[^/]+\.slice)+/([^/]+\.service)(?:/|$)`)
	// launcher matches the units in which people and schedules start programs of their own.
	launcher = regexp.MustCompile(`^(ssh|sshd|cron|crond|cronie|atd|user|getty|serial-getty|console-getty|cloud-final)(@.*)?\.service$`)
	// userUnit matches the cgroup of a service that a user's own systemd runs, and userHelper those that serve only logins.
	userUnit   = regexp.MustCompile(`^/user\.slice/(user-\d+)\.slice/user@\d+\.service/app\.slice/(?:[^/]+\.slice/)*([^/]+\.service)(?:/|$)`)
	userHelper = regexp.MustCompile(`^(dbus|gpg-agent|ssh-agent|dirmngr|keyboxd|podman|pipewire|pulseaudio|wireplumber)[.@-]`)
	// healthCheck matches the unit in which podman runs a container's health check.
	healthCheck = regexp.MustCompile(`^[0-9a-f]{64}[-.]`)
)

// Services returns the host's services by name.
func (h hostSurvey) Services() (all []workerapi.Service) {
	byPid := map[int]unmanagedProcess{}
	members := map[workerapi.ServiceKind]map[string][]unmanagedProcess{}
	add := func(kind workerapi.ServiceKind, key string, p unmanagedProcess) {
		if members[kind] == nil {
			members[kind] = map[string][]unmanagedProcess{}
		}
		members[kind][key] = append(members[kind][key], p)
	}
	ofContainers := map[string]bool{} // units that only run a container
	for _, p := range h.Processes {
		if unit := h.unitOf(p); p.Monitors != "" && !launcher.MatchString(unit) && !slices.ContainsFunc(h.Processes, func(o unmanagedProcess) bool {
			return h.unitOf(o) == unit && o.Monitors == "" && containerOf(o) == "" && len(o.Ports) > 0
		}) {
			ofContainers[unit] = true
		}
	}
	for _, p := range h.Processes {
		unit := h.unitOf(p)
		if key := containerOf(p); key != "" {
			add(workerapi.ServiceContainer, key, p)
			continue
		}
		if unit != "" && !ofContainers[unit] && !h.Jobs[unit] && !h.Managed[unit] && !healthCheck.MatchString(unit) {
			add(workerapi.ServiceUnit, unit, p)
		}
		if unit == "" || launcher.MatchString(unit) || h.Jobs[unit] {
			byPid[p.Pid] = p
		}
	}
	for _, p := range byPid {
		if len(p.Ports) > 0 {
			add(workerapi.ServiceProgram, strconv.Itoa(rootOf(p, byPid).Pid), p)
		}
	}
	for kind, byKey := range members {
		for key, ps := range byKey {
			if s, ok := h.service(kind, key, ps, byPid); ok {
				all = append(all, s)
			}
		}
	}
	all = append(all, h.userUnits()...)
	slices.SortFunc(all, func(a, b workerapi.Service) int { return cmp.Or(strings.Compare(a.Name, b.Name), a.Pid-b.Pid) })
	return all
}

// userUnits returns the services of users' own systemd, as "user-1000/bot.service". It leaves out those that are listed as a
// program with a port, or as a container.
func (h hostSurvey) userUnits() (all []workerapi.Service) {
	members := map[string][]unmanagedProcess{}
	for _, p := range h.Processes {
		if m := userUnit.FindStringSubmatch(p.Cgroup); m != nil && !userHelper.MatchString(m[2]) && !healthCheck.MatchString(m[2]) {
			members[m[1]+"/"+m[2]] = append(members[m[1]+"/"+m[2]], p)
		}
	}
	for name, ps := range members {
		if !slices.ContainsFunc(ps, func(p unmanagedProcess) bool { return len(p.Ports) > 0 || containerOf(p) != "" }) {
			all = append(all, workerapi.Service{Name: name, Kind: workerapi.ServiceUnit, Pid: topmost(ps)})
		}
	}
	return all
}

// service describes the service that these processes make up. ok is false if it is none after all.
func (h hostSurvey) service(kind workerapi.ServiceKind, key string, ps []unmanagedProcess, byPid map[int]unmanagedProcess) (s workerapi.Service, ok bool) {
	ports := portsOf(ps)
	s = workerapi.Service{Name: key, Kind: kind, Pid: topmost(ps)}
	for _, p := range ports {
		if text := p.String(); !slices.Contains(s.Ports, text) {
			s.Ports = append(s.Ports, text)
		}
	}
	switch kind {
	case workerapi.ServiceUnit:
		s.Find.Unit = key
	case workerapi.ServiceProgram:
		s.Pid, _ = strconv.Atoi(key)
		s.Name = byPid[s.Pid].Comm + ":" + strconv.Itoa(int(ports[0].At.Port()))
		s.Find.Pid = s.Pid
	case workerapi.ServiceContainer:
		manager, id, _ := strings.Cut(key, ":")
		if h.Managed[id] || s.Pid == 0 { // a monitor outlives its container for a moment
			return s, false
		}
		if len(id) == 64 {
			s.Name = manager + ":" + cmp.Or(h.Containers[id], id[:12])
		}
		if h.Containers[id] != "" { // a driver knows it
			s.Find.Container = s.Name
		}
	}
	return s, true
}

// unitOf returns the unit of the host's systemd that has a process, or "".
func (h hostSurvey) unitOf(p unmanagedProcess) string {
	if m := unitGroup.FindStringSubmatch(p.Cgroup); h.Systemd && m != nil {
		return strings.TrimPrefix(m[1], "_") // systemd's escape of names that the kernel uses
	}
	return ""
}

// containerOf returns the manager and the id or name of the container that a process belongs to, as "podman:ID", or "".
func containerOf(p unmanagedProcess) string {
	if p.Monitors != "" {
		return workload.Podman + ":" + p.Monitors
	}
	if m := containerGroup.FindStringSubmatch(p.Cgroup); m != nil {
		manager := m[1]
		switch {
		case manager == "libpod":
			manager = workload.Podman
		case strings.HasPrefix(manager, "kubepods"):
			manager = "kubernetes"
		}
		return manager + ":" + m[2]
	}
	if m := machineGroup.FindStringSubmatch(p.Cgroup); m != nil {
		return m[1] + m[3] + m[5] + ":" + strings.ReplaceAll(m[2]+m[4]+m[6], `\x2d`, "-")
	}
	return ""
}

// rootOf returns the first process of a listener's program: it goes up while the parent is the same program or has the
// same socket. So the workers of a server count as one, and neither a shell nor sshd owns what it has started.
func rootOf(p unmanagedProcess, byPid map[int]unmanagedProcess) unmanagedProcess {
	for range len(byPid) {
		parent, ok := byPid[p.Parent]
		shares := slices.ContainsFunc(parent.Ports, func(port listeningPort) bool { return slices.Contains(p.Ports, port) })
		if !ok || parent.Cgroup != p.Cgroup || parent.Comm != p.Comm && !shares {
			break
		}
		p = parent
	}
	return p
}

// topmost returns the lowest pid among the processes whose parent is none of them. Monitors do not count.
func topmost(ps []unmanagedProcess) (pid int) {
	in := map[int]int{}
	for _, p := range ps {
		if p.Monitors == "" {
			in[p.Pid] = p.Parent
		}
	}
	for _, pid := range slices.Sorted(maps.Keys(in)) {
		if _, below := in[in[pid]]; !below {
			return pid
		}
	}
	return 0
}

func portsOf(ps []unmanagedProcess) (all []listeningPort) {
	for _, p := range ps {
		all = append(all, p.Ports...)
	}
	slices.SortFunc(all, func(a, b listeningPort) int {
		return cmp.Or(cmp.Compare(a.At.Port(), b.At.Port()), strings.Compare(a.String(), b.String()))
	})
	return all
}
