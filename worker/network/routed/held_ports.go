package routed

import (
	"bytes"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
	"drover/internal/model/routes"
	"drover/worker/network"
)

// An adopted service publishes the ports on which it listens in its host's network. On its own host it takes their
// connections itself, and they are relayed when it leaves (relay.go). Other hosts translate and forward them.
//
// During a move both hosts hold the address, so the kernel delivers a translated packet locally even where the service
// does not run. The rules of this file finish the translation on that local path, and then send the packet on.

// tcpChecksumAt is the offset of the checksum in a TCP header.
const tcpChecksumAt = 16

// publishedAway is like published, for the addresses in away. Their ports are translated even if a socket listens on
// them, because that belongs to a frozen copy.
func publishedAway(like netip.Addr) *nftables.Set {
	m := published(like)
	m.Name += "-away"
	return m
}

// loadPort loads a packet's key in published.
var loadPort = nft.Part{nft.LoadMeta(expr.MetaKeyL4PROTO, first), nft.LoadPort(nft.Destination, first+1)}

// clampSegments lowers the segment size that a connection request or its answer offers.
func clampSegments(size int) nft.Part {
	return append(nft.Load(1, rawnl.BE16(uint16(size))),
		&expr.Exthdr{Op: expr.ExthdrOpTcpopt, Type: unix.TCPOPT_MAXSEG, Offset: 2, Len: 2, SourceRegister: 1})
}

// segmentSize returns how much data a TCP segment has in a packet of that size, in the family of like.
func segmentSize(mtu int, like netip.Addr) int {
	const ipv4Header, ipv6Header, tcpHeader = 20, 40, 20
	if like.Is6() {
		return mtu - ipv6Header - tcpHeader
	}
	return mtu - ipv4Header - tcpHeader
}

// toPublishedPort matches a packet whose destination port is published on this host.
func toPublishedPort(like netip.Addr) nft.Part {
	return slices.Concat(loadPort, nft.Part{nft.SetLookup(keysOf(published(like)), first)})
}

// publishHeld adds the rules for packets that publish has translated to an address which this host holds.
func (s ruleset) publishHeld() {
	like, translated := s.like, slices.Concat(nft.IsTCP, nft.CtHas(expr.CtKeySTATUS, wasDNAT))
	isAway := slices.Concat(translated, nft.AddressIn(nft.Destination, like, keysOf(away(like))))

	add := addChain(s.c, s.table, "translate-held", nftables.ChainTypeNAT, nftables.ChainHookInput, beforeSNAT)
	add(isAway, s.fromThisHost())
	for _, p := range s.all {
		add(translated, nft.AddressWithin(nft.Destination, p), toPublishedPort(like), s.fromThisHost())
	}

	// If the service comes to this host, its peer is a local address. Its socket does not reliably learn a path MTU then, so
	// the segments must fit the usual paths.
	add = s.filter("clamp", nftables.ChainHookPrerouting, afterDNAT+1)
	for _, p := range s.all {
		add(nft.IsSYN, nft.CtHas(expr.CtKeySTATUS, wasDNAT), nft.AddressWithin(nft.Destination, p), clampSegments(segmentSize(routes.MinMTU, netip.IPv6Unspecified())))
	}

	// The tracker keeps a new connection only if its first packet passes all chains. So that packet is not dropped: it goes
	// to port 0, where nothing listens, and the fence stops the reset.
	add = s.filter("send-held", nftables.ChainHookInput, last)
	add(translated, mapped(nft.Destination, like, away(like), 1), copyTo(s.r.tunnel.queue), mark(0))
	add(isAway, nft.CtHas(expr.CtKeySTATUS, confirmed), nft.Drop)
	add(isAway, nft.SetPort(nft.Destination, 0, tcpChecksumAt))

	// The host's own packets take the loopback, as in steer, which has seen them before their translation.
	s.filter("output-held", nftables.ChainHookOutput, afterDNAT+1)(nft.Not(nft.MarkIs(network.CRIUMark)), isAway,
		mark(network.CRIUMark), setMeta(expr.MetaKeyPRIORITY, s.r.cfg.Mark))
}

// awayPortsOf returns the elements of publishedAway for one address.
func awayPortsOf(v routes.View, addr netip.Addr) map[string][]byte {
	want := map[string][]byte{}
	for _, route := range v.Routes {
		if route.Address != addr {
			continue
		}
		for _, p := range route.Publish {
			want[string(slices.Concat([]byte{unix.IPPROTO_TCP, 0, 0, 0}, portField(p.Host)))] = endField(netip.AddrPortFrom(addr, p.Inside))
		}
	}
	return want
}

// awayPorts returns all elements of publishedAway.
func awayPorts(v routes.View, like netip.Addr) map[string][]byte {
	want := map[string][]byte{}
	for key := range contentOf(away(like)) {
		maps.Copy(want, awayPortsOf(v, addrOf([]byte(key))))
	}
	return want
}

// sendAway sends the packets for an address that this host holds, and for its published ports, to a gateway.
func sendAway(v routes.View, addr, gateway netip.Addr) error {
	err := put(away(addr), addr.AsSlice(), gateway.AsSlice())
	if ports := awayPortsOf(v, addr); err == nil && len(ports) > 0 {
		return setAwayPorts(addr, ports)
	}
	return err
}

// stopSendingAway undoes sendAway.
func stopSendingAway(v routes.View, addr netip.Addr) error {
	err := take(away(addr), addr.AsSlice())
	if err == nil && len(awayPortsOf(v, addr)) > 0 {
		return setAwayPorts(addr, nil)
	}
	return err
}

// setAwayPorts replaces the elements of publishedAway that lead to an address.
func setAwayPorts(addr netip.Addr, want map[string][]byte) error {
	_, err := replaceIf(publishedAway(addr), func(e nftables.SetElement) bool { return bytes.HasPrefix(e.Val, addr.AsSlice()) }, want)
	return errs.WrapAs(errs.Failed, err, "redirect the published ports of %s", addr)
}
