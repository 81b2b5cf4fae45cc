package api

import (
	"net/netip"
	"time"

	"drover/internal/model/workload"
)

// AddressOfferedFor is how long a host that has taken a spare waits for a workload to get its old address. It then goes back.
const AddressOfferedFor = time.Minute

// SpareRequest is about an address that a service is to get, and that may be its host's own.
type SpareRequest struct {
	Address netip.Prefix `json:"address"`
	// Spare is to be the host's own address instead. Without one, the host only says whether it needs one.
	Spare netip.Addr `json:"spare,omitzero"`
	// Advertised says that the coordinators reach the worker at Address. The leader sets it.
	Advertised bool `json:"advertised,omitempty"`
	// Adoptees are the services of the host that are about to be adopted.
	Adoptees []workload.Spec `json:"adoptees,omitempty"`
}

// SpareReport says what it means for a host to take a spare.
type SpareReport struct {
	Own bool `json:"own,omitempty"`
	// WasOwn says that the address has been a host's own before, and that a released or removed workload has left it here.
	WasOwn bool `json:"was_own,omitempty"`
	// The other fields are only for an address that is the host's own.
	Files []string `json:"files,omitempty"` // that change
	// Served has the workloads and adoptees that clients can reach at the address. Ports are the host's ports of all
	// workloads and adoptees, as "80" or "53/udp".
	Served []string `json:"served,omitempty"`
	Ports  []string `json:"ports,omitempty"`
	// Others are the further addresses of the link, which stay with the host.
	Others []netip.Addr `json:"others,omitempty"`
}

// Readdressed is the result of a call that may change a host's own address.
type Readdressed struct {
	// Replaced is HostFacts.Started of a worker that is about to end. Its successor has the new address.
	Replaced time.Time `json:"replaced,omitzero"`
	// Unit is the path of the unit that adds an inherited address at each boot. It is "" if that is the host's own again.
	Unit string `json:"unit,omitempty"`
}
