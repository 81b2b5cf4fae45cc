package session

import (
	"net/netip"
	"slices"

	workerapi "drover/worker/api"
	"drover/worker/internal/network/inflight"
)

// setAddresses returns engine.Options.SetAddresses and SetPeers. Both are empty unless a member is on a bridge.
func (s *source) setAddresses() (all, peers []netip.Addr) {
	mates := s.mates()
	members := append(slices.Clone(mates), s.req.Inventory)
	if len(mates) == 0 || !slices.ContainsFunc(members, func(inv workerapi.Inventory) bool { return len(inv.Container.Addresses()) > 0 }) {
		return nil, nil
	}
	ofHost := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	for _, inv := range members {
		all, ofHost = append(all, inv.Container.Addresses()...), append(ofHost, inv.Container.HostAddresses()...)
		if own, err := netip.ParsePrefix(inv.Spec.Address); err == nil && !inv.Spec.HasOwnNetwork() {
			ofHost = append(ofHost, own.Addr())
		}
	}
	for _, inv := range mates {
		if peers = append(peers, inv.Container.Addresses()...); !inv.OwnNetNS && s.req.Inventory.OwnNetNS {
			peers = append(peers, ofHost...)
		}
	}
	return append(all, ofHost...), peers
}

// bridged says which connections of a container in a set its gate has to look after.
func (s *source) bridged() (b inflight.Bridged) {
	own := s.req.Inventory.Container.Addresses()
	if len(own) == 0 {
		return b
	}
	b.Near, _ = s.setAddresses()
	if slices.ContainsFunc(s.mates(), func(inv workerapi.Inventory) bool { return !inv.OwnNetNS }) {
		b.Own, b.Published = own, tcpPorts(s.req.Inventory)
	}
	return b
}
