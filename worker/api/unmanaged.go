package api

import (
	"net/netip"

	"drover/internal/model/workload"
)

// ServiceKind says what has made a process tree count as a service.
type ServiceKind string

const (
	ServiceUnit      ServiceKind = "unit"      // of the host's systemd
	ServiceContainer ServiceKind = "container" // or a virtual machine
	ServiceProgram   ServiceKind = "program"   // any other that listens on a port
	ServiceTree      ServiceKind = "tree"      // of a workload that the record lacks; only a coordinator can tell
)

// Service is something that runs on a host, and is not a workload.
type Service struct {
	// Name is "nginx.service" for a unit, "podman:web" for a container, and "python3:8000" for a program and its first port.
	Name  string      `json:"name"`
	Kind  ServiceKind `json:"kind"`
	Pid   int         `json:"pid"`
	Ports []string    `json:"ports,omitempty"` // as "80", "127.0.0.1:6379" or "53/udp"
	// Find identifies the service in a spec that adopts it. It is zero if drover has no driver for the service.
	Find workload.Find `json:"find,omitzero"`
	// Project is the compose project of a container, and Published are the host's ports that lead to such a container.
	Project   string           `json:"project,omitempty"`
	Published []netip.AddrPort `json:"published,omitempty"`
}

// Examined is the doctor's inspection of one tree that is not adopted.
type Examined struct {
	Name      string    `json:"name"` // the spec's
	Inventory Inventory `json:"inventory,omitzero"`
	// Error says why there is no inventory, and Next what helps. Refused is set if an adoption would fail too.
	Error   string `json:"error,omitempty"`
	Next    string `json:"next,omitempty"`
	Refused bool   `json:"refused,omitempty"`
}
