package network

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
)

// A fence drops the segments of existing connections and answers with ICMP host unreachable (IPv6: no route to
// destination). That must not end a connection (RFC 1122, 4.2.3.9; RFC 4443, 3.1). Linux reads it as an outage rather
// than congestion and does not back off (RFC 6069), so a client retries about every 200 ms instead of after 0.2, 0.4,
// 0.8 and 1.6 s.
//
// A SYN gets no answer, because that would fail the connect. Nor does a reset.
const (
	// Rate limit for the answers, equal to the kernel's per namespace (icmp_msgs_per_sec). Excess segments are dropped
	// silently.
	answersASecond = 1000
	answersAtOnce  = 200

	// criuMark (SOCCR_MARK) is the only mark that CRIU's network lock lets through. In a tree's own namespace, that
	// lock drops all other outgoing packets at priority 0 from the freeze on.
	criuMark = 0xc114
)

// icmp describes one family's unreachable message, with the byte offsets of the quoted packet's protocol and
// destination.
type icmp struct {
	protocol, kind, code     byte
	quotedProtocol, quotedTo uint32
}

func icmpOf(addr netip.Addr) icmp {
	const header = 8
	if addr.Is4() {
		return icmp{unix.IPPROTO_ICMP, 3, 1, header + 9, header + 16}
	}
	return icmp{unix.IPPROTO_ICMPV6, 1, 0, header + 6, header + 24}
}

// ofCRIU returns a rule that accepts the packets which CRIU forges to restore half-closed connections. They never leave
// the host, and packets from outside have no mark.
func ofCRIU() nft.Part {
	return slices.Concat(nft.MarkIs(criuMark), nft.Accept)
}

// setCRIUMark lets a packet pass fences and CRIU's network lock.
var setCRIUMark = nft.SetMeta(expr.MetaKeyMARK, criuMark, 1)

// answer returns the rule that sends the ICMP answer (hook "in"), or the one that lets exactly those answers out
// ("out").
func answer(hook string, addr netip.Addr) nft.Part {
	i := icmpOf(addr)
	if hook == "in" {
		return slices.Concat(
			nft.FamilyOf(addr), unlessAny(addr, nft.AddressIs(nft.Destination, addr)),
			nft.IsTCP, nft.TCPFlagsAre(nft.SYN|nft.RST, 0),
			nft.Part{
				&expr.Limit{Type: expr.LimitTypePkts, Rate: answersASecond, Unit: expr.LimitTimeSecond, Burst: answersAtOnce},
				&expr.Counter{}, &expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: i.code},
			})
	}
	return slices.Concat(
		nft.FamilyOf(addr), unlessAny(addr, nft.AddressIs(nft.Source, addr)), nft.ProtocolIs(i.protocol),
		nft.TransportHeaderHas(0, []byte{i.kind, i.code}), nft.TransportHeaderHas(i.quotedProtocol, []byte{unix.IPPROTO_TCP}),
		unlessAny(addr, nft.TransportHeaderHas(i.quotedTo, addr.AsSlice())),
		setCRIUMark, nft.Counter, nft.Accept)
}
