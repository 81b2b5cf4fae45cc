package routed

import (
	"bytes"
	"errors"
	"net/netip"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/worker/network"
)

// A workload in its host's network namespace has connections at the host's own address, which cannot move. When the
// workload leaves, their sockets get the workload's address in the images, and the host relays them: its connection
// tracker translates between the two addresses until they end, even if the workload comes back. On any other host each
// is a TranslatedConn with this host as its gateway.

// Relayed is a connection that began at the host's own address. Connection has its ends as the moved workload sees
// them.
type Relayed struct {
	routes.Connection
	Was      netip.AddrPort // the host's end, which the peer goes on seeing
	Accepted bool           // the peer has opened it
}

func (c Relayed) flow() network.Flow {
	if c.Accepted {
		f := network.OpenFlow(c.Peer, c.Was)
		f.Inner = c.Local
		return f
	}
	f := network.OpenFlow(c.Local, c.Peer)
	f.Masked = c.Was
	return f
}

// Relay begins to relay connections of a workload that is fenced and dumped, and returns them for its Gateways. Release
// undoes the relaying, even after an error, until Detach has made it permanent.
func (r *Router) Relay(addr netip.Addr, all []Relayed) (translated []TranslatedConn, err error) {
	err = r.at(addr, "relay the connections of", func(h *netlink.Handle, p place) error {
		if !p.held || p.released(h) || r.tunnel.index == 0 {
			return errs.New(errs.Unavailable, "this host does not route it away")
		}
		ends, keys, flows := map[string][]byte{}, map[string][]byte{}, []network.Flow(nil)
		for _, c := range all {
			ends[keyOf(routes.Connection{Local: c.Was, Peer: c.Peer})], keys[keyOf(c.Connection)] = endField(c.Local), nil
			flows, translated = append(flows, c.flow()), append(translated, TranslatedConn{c.Connection, r.tunnel.number})
		}
		if err := setUndecided(addr, ends); err != nil { // first, because takeBack finds the rest by it
			return err
		}
		if _, err := replaceIf(relayed(addr), func(nftables.SetElement) bool { return false }, keys); err != nil {
			return err
		}
		if addr.Is4() && len(ends) > 0 {
			if err := allowFragments(h, ends); err != nil { // an older kernel needs none of it, nor a peer that gets ICMP
				r.cfg.Log.Warn("a relayed connection may stall if its peer gets no ICMP; the kernel needs nftables of the family netdev",
					"address", addr, "error", err)
			}
		}
		return network.AddFlows(flows)
	})
	return translated, err
}

// takeBack undoes Relay when a move is aborted, so that the packets reach the original sockets on this host again.
func takeBack(addr netip.Addr) error {
	all, err := elementsOf(undecided(addr))
	keys, plain := map[string]bool{}, []network.Flow(nil)
	for _, e := range all {
		if c := connectionOf(e.Key); bytes.HasPrefix(e.Val, addr.AsSlice()) {
			keys[keyOf(routes.Connection{Local: endOf(e.Val), Peer: c.Peer})] = true
			plain = append(plain, network.OpenFlow(c.Local, c.Peer)) // a firewall may pass only what is tracked
		}
	}
	if err != nil || len(plain) == 0 {
		return err
	}
	if err := network.AddFlows(plain); err != nil {
		return err
	}
	_, err = replaceIf(relayed(addr), func(e nftables.SetElement) bool { return keys[string(e.Key)] }, nil)
	return errors.Join(err, setUndecided(addr, nil))
}

// setUndecided replaces the elements of undecided that lead to an address.
func setUndecided(addr netip.Addr, want map[string][]byte) error {
	_, err := replaceIf(undecided(addr), func(e nftables.SetElement) bool { return bytes.HasPrefix(e.Val, addr.AsSlice()) }, want)
	return err
}
