package move

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/network/sockets"
)

// others returns the inventories of the other members.
func (set *sourceSet) others() (all []workerapi.Inventory) {
	for _, id := range set.s.req.With {
		if other, err := set.s.host.find(id); err == nil { // otherwise the set never passes its first barrier
			all = append(all, other.req.Inventory)
		}
	}
	return all
}

// ends returns the TCP endpoints of the set's members, for engine.Options.SetEnds. Port 0 stands for a whole address.
func (set *sourceSet) ends() (ends []netip.AddrPort) {
	for _, other := range set.others() {
		ends = append(ends, tcpPorts(other)...)
		if own, err := netip.ParsePrefix(other.Spec.Address); err == nil {
			ends = append(ends, netip.AddrPortFrom(own.Addr(), 0))
		}
	}
	if set.member != nil {
		ends = append(ends, tcpPorts(set.s.req.Inventory)...)
	}
	return ends
}

// addresses returns the IP addresses of the whole set, and those from which other members reach this one, for
// engine.Options.SetAddresses and SetPeers. Both are empty unless a member is a container on a bridge.
func (set *sourceSet) addresses() (all, peers []netip.Addr) {
	others := set.others()
	members := append(slices.Clone(others), set.s.req.Inventory)
	if len(others) == 0 || !slices.ContainsFunc(members, func(inv workerapi.Inventory) bool { return len(inv.Container.Addresses()) > 0 }) {
		return nil, nil
	}
	ofHost := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	for _, inv := range members {
		all = append(all, inv.Container.Addresses()...)
		ofHost = append(ofHost, inv.Container.HostAddresses()...)
		if own, err := netip.ParsePrefix(inv.Spec.Address); err == nil && !inv.Spec.HasOwnNetwork() {
			ofHost = append(ofHost, own.Addr())
		}
	}
	for _, inv := range others {
		peers = append(peers, inv.Container.Addresses()...)
		if !inv.OwnNetNS && set.s.req.Inventory.OwnNetNS {
			peers = append(peers, ofHost...)
		}
	}
	return append(all, ofHost...), peers
}

// bridged tells the gate of a container on a bridge which of its connections are with other members of the set.
func (set *sourceSet) bridged() (b sockets.Bridged) {
	own := set.s.req.Inventory.Container.Addresses()
	if len(own) == 0 {
		return b
	}
	b.Near, _ = set.addresses() // with loopback, over which a member that joins its network reaches it
	if slices.ContainsFunc(set.others(), func(inv workerapi.Inventory) bool { return !inv.OwnNetNS }) {
		b.Own = own
		b.Published = tcpPorts(set.s.req.Inventory)
	}
	return b
}

// sharersWithin is how long an address stays fenced for other members that have ports at it. In a mixed set they
// have barriers to remove first.
const sharersWithin, mixedSharersWithin = 200 * time.Millisecond, time.Second

// awaitSharers delays the opening of an address in the host's network until the other members with ports there take
// packets. They would drop those that have waited.
func (t *target) awaitSharers(ctx context.Context) {
	if t.req.Spec.Address == "" || t.req.Spec.HasOwnNetwork() {
		return
	}
	defer t.timeWait()()
	within := sharersWithin
	if t.isMixed() {
		within = mixedSharersWithin
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for _, id := range t.req.With {
		other, err := t.host.find(id)
		if err != nil || other.req.Spec.Address != "" {
			continue
		}
		inv := other.req.Inventory
		if len(inv.Listeners) > 0 || inv.Container != nil && (len(inv.Container.Ports) > 0 || inv.Container.NetworkOf != "") {
			_ = wait.On(ctx, other.reachable.passed) // clients repeat what is dropped
		}
	}
}
