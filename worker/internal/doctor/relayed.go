package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"drover/engine/image"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree/external"
)

// findRelayed takes the connections that this host can relay from those that the tree needs to take along.
func (l *inspection) findRelayed() error {
	addr, ok := l.spec.Routed()
	if !ok || l.inv.OwnNetNS {
		return nil
	}
	var all []image.Connection
	for _, c := range l.seen.connections {
		all = append(all, image.Connection{Local: c.local, Peer: c.remote})
	}
	can, err := external.Relayable(addr, all)
	l.seen.connections = slices.DeleteFunc(l.seen.connections, func(c connection) bool {
		is := can[image.Connection{Local: c.local, Peer: c.remote}]
		if c.what = fmt.Sprintf("from %s to %s", c.local, c.remote); is {
			l.seen.relayed = append(l.seen.relayed, c.owner)
		}
		return is
	})
	return err
}

// judgeRelayed warns that this host stays in the way of these connections.
func judgeRelayed(f *findings, inv workerapi.Inventory, all []owner) {
	if len(all) == 0 {
		return
	}
	var ends []string
	for _, o := range all {
		ends = append(ends, o.what)
	}
	addr, _ := inv.Spec.Routed()
	f.warn("tcp", fmt.Sprintf("let its clients use %s: after the move, this host's address takes no new connections for it", addr),
		"connections at this host's address go on through this host, which must not stop while they last: %s", some(ends))
}

// keepAdvice says how a tree in its host's network could keep connections that end when it leaves.
func keepAdvice(inv workerapi.Inventory, bound []connection) string {
	address, has := prefixOf(inv.Spec)
	addr, inNetwork := inv.Spec.Routed()
	remote := func(like func(netip.Addr) bool) bool {
		return slices.ContainsFunc(bound, func(c connection) bool {
			return c.local.Addr().IsGlobalUnicast() && c.remote.Addr() != c.local.Addr() && like(c.local.Addr())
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
	return "give the workload an address of its own with --address or --network, and let its peers use that; or close the connections"
}
