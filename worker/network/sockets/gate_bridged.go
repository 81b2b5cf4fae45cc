package sockets

import (
	"net/netip"
	"slices"
)

// Bridged describes a container that moves together with those that it talks to. Its network is locked as soon as it is
// frozen, and the others run a moment longer. What they send then is dropped, and lost if they also close the socket.
type Bridged struct {
	// Near are the addresses under which it sees the other members.
	Near []netip.Addr
	// Own are its addresses, and Published its ports on the host. They are set if a member is in the host's network.
	Own       []netip.Addr
	Published []netip.AddrPort
}

// isNear reports whether a socket of the container may lead to another member.
func (b Bridged) isNear(s inFlightSocket) bool { return slices.Contains(b.Near, s.Remote.Addr()) }

// closedOnHost lists the connections to the container that the host's programs have closed, and that are not over.
func (b Bridged) closedOnHost() (all []inFlightSocket, err error) {
	if len(b.Own) == 0 {
		return nil, nil
	}
	closing, err := listInFlight(closingStates)
	for _, s := range closing {
		local := s.Remote.Addr().IsLoopback() || b.isNear(s)
		published := local && slices.ContainsFunc(b.Published, func(at netip.AddrPort) bool { return at.Port() == s.Remote.Port() })
		if s.near = true; published || slices.Contains(b.Own, s.Remote.Addr()) {
			all = append(all, s)
		}
	}
	return all, err
}
