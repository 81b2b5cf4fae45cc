package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"drover/engine"
	"drover/engine/image"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/unit"
	"drover/worker/network"
	"drover/worker/network/sockets"
)

// socketConnection is an established TCP connection of the tree.
type socketConnection struct {
	check.Owner
	Local, Remote netip.AddrPort
}

// noteConnection records a connection. layer is its sockopt.Extras.Layer.
func (src *socketsSource) noteConnection(c socketConnection, layer string) {
	if layer == "" {
		src.Connections = append(src.Connections, c)
		return
	}
	c.What = fmt.Sprintf("from %s to %s with %s", c.Local, c.Remote, layer)
	src.layered = append(src.layered, c.Owner)
	src.HasExtras = true
}

// findRelayed moves from Connections to relayed the connections at the host's own address that this host can forward to
// the workload after a move. That needs a cluster network.
func (src *socketsSource) findRelayed() error {
	addr, ok := src.tree.Spec.Routed()
	if !ok || src.tree.Inv.OwnNetNS {
		return nil
	}
	var all []image.Connection
	for _, c := range src.Connections {
		all = append(all, image.Connection{Local: c.Local, Peer: c.Remote})
	}
	can, err := sockets.Relayable(addr, all)
	src.Connections = slices.DeleteFunc(src.Connections, func(c socketConnection) bool {
		is := can[image.Connection{Local: c.Local, Peer: c.Remote}]
		if c.What = fmt.Sprintf("from %s to %s", c.Local, c.Remote); is {
			src.relayed = append(src.relayed, c)
		}
		return is
	})
	return err
}

// checkRelayed warns that relayed connections go on depending on this host. It leaves out those to a published port, which
// depend on the host that they came by in any case.
func checkRelayed(f *check.Findings, inv workerapi.Inventory, all []socketConnection) {
	var ends []string
	for _, c := range all {
		if !inv.Spec.Publishes(c.Local) {
			ends = append(ends, c.What)
		}
	}
	if len(ends) == 0 {
		return
	}
	addr, _ := inv.Spec.Routed()
	f.Warn("tcp", fmt.Sprintf("let its clients use %s: after the move, this host's address takes no new connections for it", addr),
		"connections at this host's address go on through this host, which must not stop while they last: %s", check.Some(ends))
}

// keepAdvice says how a tree in its host's network could keep connections that end when it leaves.
func keepAdvice(inv workerapi.Inventory, bound []socketConnection) string {
	address, has := check.PrefixOf(inv.Spec)
	addr, inNetwork := inv.Spec.Routed()
	remote := func(like func(netip.Addr) bool) bool {
		return slices.ContainsFunc(bound, func(c socketConnection) bool {
			return c.Local.Addr().IsGlobalUnicast() && c.Remote.Addr() != c.Local.Addr() && like(c.Local.Addr())
		})
	}
	switch {
	case inNetwork && remote(func(a netip.Addr) bool { return a.Is4() != addr.Is4() }):
		return "put it into a cluster network of their IP version, or close the connections"
	case inNetwork:
		return fmt.Sprintf("have both ends use its address %s, or close the connections: a host relays only those with other machines that its firewall does not translate", addr)
	case has:
		return fmt.Sprintf("have both ends use its address %s, or close the connections", address.Addr())
	case remote(netip.Addr.IsValid):
		return "put it into a cluster network with --network, and those with other machines go on through this host; " +
			"or give it an --address, and let its peers use that; or close the connections"
	}
	return "give the service an address of its own with --address or --network, and let its peers use that; or close the connections"
}

// dropServicePorts removes from Connections those with the host's well-known daemons, to which the tree reconnects
// after a move.
func (src *socketsSource) dropServicePorts() {
	if src.tree.Inv.OwnNetNS {
		return
	}
	accepted := map[netip.AddrPort]bool{} // the clients of a service that is part of the tree
	for _, c := range src.Connections {
		if _, is := sockets.AtPort(c.Local); is {
			accepted[c.Remote] = true
		}
	}
	src.Connections = slices.DeleteFunc(src.Connections, func(c socketConnection) bool {
		s, is := sockets.AtPort(c.Remote)
		if is = is && !accepted[c.Local]; is {
			unit.NoteUse(src.tree, s)
		}
		return is
	})
}

// CheckTCP reports which of the tree's established TCP connections survive a move, and refuses the others.
func (src *socketsSource) CheckTCP(f *check.Findings, o *engine.Options) {
	checkConnections(f, o, src.tree.Inv, src.Connections, src.relayed)
	o.TCPEstablished = o.TCPEstablished || len(src.layered) > 0
	checkStaying(f, src.tree.Inv, "tcp", src.layered, "try again when they have ended, or move it with --mode cold")
}

// CheckNAT reads the host's conntrack entries for a container with its own network namespace, and refuses the
// connections that depend on the host's address.
func (src *socketsSource) CheckNAT(f *check.Findings) (err error) {
	if !src.tree.Inv.OwnNetNS {
		return nil
	}
	if address, ok := check.PrefixOf(src.tree.Spec); ok {
		if src.flows, err = network.Flows(address.Addr()); err != nil {
			return err
		}
	}
	checkForwarded(f, src.tree.Inv, src.Connections, src.flows)
	return nil
}

// checkConnections checks established TCP connections. One survives if both ends keep their addresses, or if this
// host relays it.
func checkConnections(f *check.Findings, o *engine.Options, inv workerapi.Inventory, all, relayed []socketConnection) {
	if len(all)+len(relayed) == 0 {
		return
	}
	o.TCPEstablished = true
	checkRelayed(f, inv, relayed)
	address, _ := check.PrefixOf(inv.Spec)
	inTree := func(c socketConnection) bool {
		return slices.ContainsFunc(all, func(d socketConnection) bool { return d.Local == c.Remote && d.Remote == c.Local })
	}
	var bound []socketConnection
	var owners []check.Owner
	for _, c := range all {
		if !inv.OwnNetNS && c.Local.Addr() != address.Addr() && !(c.Local.Addr().IsLoopback() && inTree(c)) {
			c.What = fmt.Sprintf("from %s to %s", c.Local, c.Remote)
			bound, owners = append(bound, c), append(owners, c.Owner)
		}
	}
	if moving := len(all) - len(bound); moving > 0 {
		f.Flag("tcp", "--tcp-established", "established connections that move with it: %d", moving)
	}
	checkStaying(f, inv, "tcp", owners, keepAdvice(inv, bound))
}

// checkForwarded refuses the connections of a container behind NAT that depend on its host's own address.
func checkForwarded(f *check.Findings, inv workerapi.Inventory, all []socketConnection, flows []network.Flow) {
	if inv.Spec.Relays() {
		return
	}
	nat := sockets.NewNAT(flows)
	var bound []check.Owner
	for _, c := range all {
		if c.What = fmt.Sprintf("from %s to %s", c.Local, c.Remote); nat.Binds(c.Local, c.Remote) {
			bound = append(bound, c.Owner)
		}
	}
	checkStaying(f, inv, "tcp", bound, "close them: only those move that other machines have made to a published port at an --address of the service or its set")
}

// TCPRefusals returns the refusals that some of the tree's connections cause if it moves without other workloads.
func (src *socketsSource) TCPRefusals(connections []socketConnection) []workerapi.Finding {
	f := &check.Findings{Host: src.tree.Inv.Host}
	if src.tree.Inv.OwnNetNS {
		checkForwarded(f, src.tree.Inv, connections, src.flows)
	}
	checkConnections(f, &engine.Options{}, src.tree.Inv, connections, nil)
	return slices.DeleteFunc(f.List, func(f workerapi.Finding) bool { return f.Verdict != workerapi.NoGo })
}

// listedConnections is how many connections a finding lists.
const listedConnections = 20

// checkStaying refuses connections that cannot move, and lists them. otherwise is the advice for a program that does
// not connect again.
func checkStaying(f *check.Findings, inv workerapi.Inventory, check string, all []check.Owner, otherwise string) {
	if len(all) == 0 {
		return
	}
	var list []string
	for _, o := range all[:min(len(all), listedConnections)] {
		list = append(list, fmt.Sprintf("process %s %s", o, o.What))
	}
	if more := len(all) - len(list); more > 0 {
		list = append(list, fmt.Sprintf("and %d more", more))
	}
	count := fmt.Sprintf("%d connections end", len(all))
	if len(all) == 1 {
		count = "1 connection ends"
	}
	f.Resettable(check, inv, otherwise, "%s when it leaves this host: %s", count, strings.Join(list, "; "))
}
