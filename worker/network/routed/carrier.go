package routed

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"drover/internal/linux/nft"
	"drover/internal/model/routes"
	"drover/worker/network/wireguard"
)

// The carrier is the WireGuard link under an encrypted tunnel. A change between that and a plain tunnel makes the two
// VXLAN links anew. Addresses, sockets and tracked connections stay, so TCP only has to repeat what was lost.

const (
	// carrierName names the carrier's network namespace. It is not a valid name for a workload.
	carrierName = "network.tunnel"
	// carriedPort is VXLAN's UDP port in that namespace.
	carriedPort = 4789
)

func (t tunnel) isEncrypted() bool { return t.encryption == routes.Encrypted }

// destinationOf returns where VXLAN sends the packets for a member.
func (t tunnel) destinationOf(m routes.Member) netip.AddrPort {
	if t.isEncrypted() {
		return netip.AddrPortFrom(wireguard.AddressOf(m), carriedPort)
	}
	return m.Tunnel
}

// followKeysLocked chooses the private key for the view, and makes a new one if the view asks for that.
func (r *Router) followKeysLocked() {
	r.key = r.keys.Follow(r.view.Members[r.cfg.Host].Key, r.view.Tunnel.Rotation)
}

// offerLocked returns the public key to report. A host that cannot encrypt has none, so that a plain tunnel does not
// change over and cut it off.
func (r *Router) offerLocked() (public routes.Key, rotation uint64) {
	if len(r.view.Networks) > 0 && !r.tunnel.isEncrypted() && wireguard.Available() != nil {
		return routes.Key{}, 0
	}
	return r.keys.Offer()
}

// fittingMTULocked returns the size of the largest packet that the encrypted tunnel carries in one piece.
func (r *Router) fittingMTULocked() int {
	like := r.end.at.Addr()
	onTheWire := routes.Encrypted.Needs(mtuOf(r.view.Networks), like)
	onTheWire = min(onTheWire, cmp.Or(r.end.mtu, routes.EthernetMTU))
	return max(onTheWire-routes.Encrypted.Overhead(like), routes.MinMTU)
}

// carrierConfigLocked returns the state that the view needs of the carrier.
func (r *Router) carrierConfigLocked() wireguard.Config {
	return wireguard.Config{
		Key: r.key, Port: r.cfg.Port, MTU: r.fittingMTULocked() + routes.VXLANOverhead,
		Own: r.view.Members[r.cfg.Host], Peers: slices.Collect(maps.Values(r.peersLocked())),
	}
}

// syncCarrierLocked makes or removes the carrier. It and a plain tunnel use the same UDP port, so the other goes first.
// If the carrier then fails, no packet passes.
func (r *Router) syncCarrierLocked(h *netlink.Handle) error {
	encrypted := r.view.Tunnel.Encryption == routes.Encrypted
	for _, name := range []string{TunnelLink, queueLink} {
		if l, err := h.LinkByName(name); err == nil && r.carrier.Carries(l) != encrypted {
			if err := removeLink(h, name); err != nil {
				return err
			}
		}
	}
	if encrypted {
		return r.carrier.Apply(r.carrierConfigLocked())
	}
	if r.carrier.Exists() {
		return r.carrier.Remove()
	}
	return nil
}

// readmitLocked lets the members of the view into the tunnel, and nobody else.
func (r *Router) readmitLocked() error {
	if r.tunnel.isEncrypted() {
		return r.carrier.Apply(r.carrierConfigLocked())
	}
	return r.admitLocked()
}

// fitSegments tells both ends of a new TCP connection to send only what the encrypted tunnel carries in one piece. That
// is less than the MTU of a network that was added for a plain one.
func (s ruleset) fitSegments(add func(...nft.Part)) {
	fitting := s.r.fittingMTULocked()
	if !s.r.tunnel.isEncrypted() || fitting >= mtuOf(s.r.view.Networks) {
		return
	}
	for _, link := range []nft.Part{fromOurs, toOurs} {
		add(link, nft.HasSYN, clampSegments(segmentSize(fitting, s.like)))
	}
}

func (c comparison) checkCarrier() {
	if !c.tunnel.isEncrypted() {
		return
	}
	if what := c.carrier.Lacks(c.carrierConfigLocked()); what != "" {
		c.lack("%s", what)
	}
}
