// Package managers lists the container managers that drover supports. General code gets one with For, and imports none of
// them.
package managers

import (
	"cmp"
	"slices"
	"strconv"

	"drover/worker/internal/container"
	"drover/worker/internal/container/docker"
	"drover/worker/internal/container/kube"
	"drover/worker/internal/container/podman"
)

// All returns the supported managers, whether or not this host has them.
func All() []container.Manager { return []container.Manager{podman.New(), docker.New(), kube.New()} }

// Has reports whether a supported manager has that name.
func Has(name string) bool {
	return slices.ContainsFunc(All(), func(m container.Manager) bool { return m.Name == name })
}

// For returns the manager that a valid workload.Spec or a container.Container names. The default is podman, whose
// containers are stored without the name of their manager.
func For(name string) container.Manager {
	for _, m := range All() {
		if m.Name == name {
			return m
		}
	}
	return podman.New()
}

// InnerPorts returns a function that maps a TCP port which a saved container publishes to the container's own port. The
// function returns "" for a port that is not published.
func InnerPorts(s container.Saved) func(published string) string {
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

// Address returns an address that a saved container had in a network of its own, or "". That in docker's default network is
// not among its needs, since it gets another on each host.
func Address(s container.Saved) string { return cmp.Or(s.Address(), docker.DefaultAddress(s.Records)) }

// Binds maps the paths of a saved container's volumes and bind mounts to their sources on its host.
func Binds(s container.Saved) map[string]string {
	if all, ok := docker.Binds(s.Records); ok {
		return all
	}
	return podman.Binds(s.Records)
}
