package supervisor

import (
	"cmp"
	"slices"
	"strconv"

	"drover/worker/driver/container/docker"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/podman"
	"drover/worker/driver/pod/kube"
)

// This file lists the container managers that drover supports. General code gets one with ManagerOf, and imports none of
// them.

// Managers returns the supported managers, whether or not this host has them.
func Managers() []manager.Manager { return []manager.Manager{podman.New(), docker.New(), kube.New()} }

// HasManager reports whether a supported manager has that name.
func HasManager(name string) bool {
	return slices.ContainsFunc(Managers(), func(m manager.Manager) bool { return m.Name == name })
}

// ManagerOf returns the manager that a valid workload.Spec or a manager.Container names. The default is podman, whose
// containers are stored without the name of their manager.
func ManagerOf(name string) manager.Manager {
	for _, m := range Managers() {
		if m.Name == name {
			return m
		}
	}
	return podman.New()
}

// ContainerInnerPorts returns a function that maps a TCP port which a saved container publishes to the container's own port. The
// function returns "" for a port that is not published.
func ContainerInnerPorts(s manager.Saved) func(published string) string {
	return func(published string) string {
		port, err := strconv.Atoi(published)
		if err != nil {
			return ""
		}
		if inner, ok := docker.InnerPort(s.Records, port); ok {
			return inner
		}
		return podman.InnerPort(s.Records, port)
	}
}

// ContainerAddress returns an address that a saved container had in a network of its own, or "". That in docker's default network is
// not among its needs, since it gets another on each host.
func ContainerAddress(s manager.Saved) string {
	return cmp.Or(s.Address(), docker.DefaultAddress(s.Records))
}

// ContainerBinds maps the paths of a saved container's volumes and bind mounts to their sources on its host.
func ContainerBinds(s manager.Saved) map[string]string {
	if all, ok := docker.Binds(s.Records); ok {
		return all
	}
	return podman.Binds(s.Records)
}
