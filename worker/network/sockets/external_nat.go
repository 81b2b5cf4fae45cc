package sockets

import (
	"net/netip"

	"drover/engine/image"
	"drover/worker/network"
)

// NAT holds the connections that a host forwards to a container from the workload's address, or within its set. These
// connections move with the container.
type NAT map[image.Connection]bool

// NewNAT returns a NAT that holds the connections of flows. The result is never nil.
func NewNAT(flows []network.Flow) NAT {
	n := NAT{}
	for _, f := range flows {
		n[image.Connection{Local: f.Inner, Peer: f.Peer()}] = true
		n[image.Connection{Local: f.Client, Peer: f.Public}] = true
	}
	return n
}

// Binds reports whether a TCP connection of the container depends on its host's own address.
func (n NAT) Binds(local, peer netip.AddrPort) bool {
	return !n[image.Connection{Local: local, Peer: peer}] && !peer.Addr().IsLoopback() && peer.Addr() != local.Addr()
}
