// Package routed is a host's part of the cluster networks. It routes every workload's address to its owner through a
// VXLAN tunnel, translates published ports and outgoing connections, and announces addresses. WireGuard carries the
// tunnel, unless an admin has switched that off (carrier.go).
//
// These terms recur:
//
//   - The view is this host's copy of the cluster's networks, hosts (members) and routes, which the leader sends.
//   - A private network is reachable only inside the cluster, and through NAT. The addresses of an announced network are
//     routed from outside, by a routing daemon or a cloud provider.
//   - The host holds an address if the workload uses the host's network namespace instead of its own.
//   - A workload is released once this host's copy may run and receive packets.
//   - A parameter called like is any address of the family, IPv4 or IPv6, that is meant.
//
// No packet passes through the worker, so traffic goes on while that is down. The main routing table has up to three
// routes to an address, and the first of them wins:
//
//  1. to the workload's link on this host or, from its freeze on, to the target of its move;
//  2. to the owner that the record names;
//  3. unreachable, for the whole range.
//
// A workload's link has a neighbour entry only while the workload is released. Until then the kernel queues what is
// routed there. A source sends to that queue through a second tunnel device, whose packets are looked up in a table of
// their own: the target's main table still leads to the source.
//
// A workload in its host's network may have connections at the host's own address. See relay.go for those, and
// held_ports.go for its published ports.
//
// A wrong route loses packets, and no more. Fences and the verdict decide which copy can answer.
//
// Other software may remove any of this. Run reads the kernel after each change, and puts back what is missing (check.go).
//
// Start with Router, then read place.go and rules.go. Beside the Router, each with its own state, a claimer talks to a
// cloud provider, a prober tests the tunnel, and a viewStore keeps the routes on disk.
package routed
