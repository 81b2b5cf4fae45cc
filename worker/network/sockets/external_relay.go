package sockets

import (
	"math"
	"net/netip"
	"slices"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/worker/network"
	"drover/worker/network/routed"
)

// Relayable reports which of the TCP connections this host can relay to addr, a workload's address in a cluster
// network. A relayable connection runs between another machine and an address of this host in addr's family, and is not
// translated by this host's firewall.
func Relayable(addr netip.Addr, all []image.Connection) (map[image.Connection]bool, error) {
	all = slices.DeleteFunc(slices.Clone(all), func(c image.Connection) bool {
		local := c.Local.Addr()
		return local == addr || local.Is4() != addr.Is4() || !local.IsGlobalUnicast() || !c.Peer.Addr().IsGlobalUnicast()
	})
	if len(all) == 0 {
		return nil, nil //nolint:nilnil // none is
	}
	prefixes, err := network.Addresses("")
	if err != nil {
		return nil, err
	}
	own := map[netip.Addr]bool{}
	for _, p := range prefixes {
		own[p.Addr()] = true
	}
	translated, err := network.Translated(all)
	can := map[image.Connection]bool{}
	for _, c := range all {
		can[c] = own[c.Local.Addr()] && !own[c.Peer.Addr()] && !translated[c]
	}
	return can, err
}

// Readdress gives the relayable connections in the images of a dump the workload's address, and returns those that are
// open. It comes before Cut, and does not touch the tree.
func Readdress(images string, p CutPolicy) ([]routed.Relayed, error) {
	ends, err := image.Ends(images)
	if err != nil {
		return nil, errs.WrapAs(errs.Failed, err, "find the connections in the images")
	}
	ends = slices.DeleteFunc(ends, func(e image.End) bool { return e.Transport != image.TCP || e.HasLayer })
	var all []image.Connection
	for _, e := range ends {
		if !p.inSet(e) {
			all = append(all, connectionOf(e))
		}
	}
	can, err := Relayable(p.Address, all)
	if err != nil {
		return nil, err
	}
	changed, open, err := readdressed(ends, can, p.Address)
	if err != nil {
		return nil, err
	}
	return open, errs.WrapAs(errs.Failed, image.Readdress(images, changed), "give the connections in the images the address %s", p.Address)
}

func connectionOf(e image.End) image.Connection {
	return image.Connection{Local: e.Local, Peer: e.Peer}
}

// firstSpare is the first port above those that Linux chooses by default.
const firstSpare = 61000

// readdressed changes the local address of the chosen ends to addr. It returns the changed ends, and the connections
// among them that are still open. An end also gets a new port if it would otherwise collide with another connection. An
// accepted end always gets one: the peer sees two different addresses, so it may later connect to addr from the same
// port.
func readdressed(ends []image.End, chosen map[image.Connection]bool, addr netip.Addr) (changed []image.End, open []routed.Relayed, err error) {
	taken := map[image.Connection]bool{}
	for _, e := range ends {
		taken[connectionOf(e)] = true
	}
	for _, e := range ends {
		if !chosen[connectionOf(e)] {
			continue
		}
		was := e.Local
		e.Local = netip.AddrPortFrom(addr, was.Port())
		for spare := firstSpare; taken[connectionOf(e)] || e.Accepted && e.Local.Port() == was.Port(); spare++ {
			if spare > math.MaxUint16 {
				return nil, nil, errs.New(errs.Refused, "%s has no port left for a connection with %s", addr, e.Peer)
			}
			e.Local = netip.AddrPortFrom(addr, uint16(spare))
		}
		taken[connectionOf(e)] = true
		if changed = append(changed, e); !e.Over {
			open = append(open, routed.Relayed{Connection: routes.Connection{Local: e.Local, Peer: e.Peer}, Was: was, Accepted: e.Accepted})
		}
	}
	return changed, open, nil
}
