package routed

import (
	"net/netip"

	"drover/internal/model/routes"
)

// DoorsOf is the name under which release 0.3.0 has exposed GatewaysOf.
//
// Deprecated: use GatewaysOf.
func (r *Router) DoorsOf(addr netip.Addr, moves bool) (Gateways, error) {
	return r.GatewaysOf(addr, moves)
}

// Passing is the name under which release 0.3.0 has exposed Transit.
//
// Deprecated: use Transit.
func (r *Router) Passing(list, forget bool) ([]routes.Transit, error) {
	return r.Transit(list, forget)
}

// Reset is the form in which release 0.3.0 has exposed Sockets.Reset.
//
// Deprecated: Use SocketsOf.
func (r *Router) Reset(workload string, connections []routes.Connection) error {
	return SocketsOf(r, workload).Reset(connections)
}
