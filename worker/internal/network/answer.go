package network

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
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
	family, protocol, kind, code byte
	quotedProtocol, quotedTo     uint32
}

func icmpOf(addr netip.Addr) icmp {
	const header = 8
	if addr.Is4() {
		return icmp{unix.NFPROTO_IPV4, unix.IPPROTO_ICMP, 3, 1, header + 9, header + 16}
	}
	return icmp{unix.NFPROTO_IPV6, unix.IPPROTO_ICMPV6, 1, 0, header + 6, header + 24}
}

// ofCRIU returns a rule that accepts the packets which CRIU forges to restore half-closed connections. They never leave
// the host, and packets from outside have no mark.
func ofCRIU() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: 1}, equal(binaryutil.NativeEndian.PutUint32(criuMark)), &expr.Verdict{Kind: expr.VerdictAccept},
	}
}

// answer returns the rule that sends the ICMP answer (hook "in"), or the one that lets exactly those answers out
// ("out").
func answer(hook string, addr netip.Addr) []expr.Any {
	i := icmpOf(addr)
	if hook == "in" {
		return slices.Concat(
			meta(expr.MetaKeyNFPROTO, i.family), unlessAny(addr, network(to(addr), addr.AsSlice())),
			meta(expr.MetaKeyL4PROTO, unix.IPPROTO_TCP), neitherSYNNorRST(),
			[]expr.Any{
				&expr.Limit{Type: expr.LimitTypePkts, Rate: answersASecond, Unit: expr.LimitTimeSecond, Burst: answersAtOnce},
				&expr.Counter{}, &expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: i.code},
			})
	}
	return slices.Concat(
		meta(expr.MetaKeyNFPROTO, i.family), unlessAny(addr, network(from(addr), addr.AsSlice())), meta(expr.MetaKeyL4PROTO, i.protocol),
		transport(0, []byte{i.kind, i.code}), transport(i.quotedProtocol, []byte{unix.IPPROTO_TCP}), unlessAny(addr, transport(i.quotedTo, addr.AsSlice())),
		[]expr.Any{
			&expr.Immediate{Register: 1, Data: binaryutil.NativeEndian.PutUint32(criuMark)},
			&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: 1},
			&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept},
		})
}

func neitherSYNNorRST() []expr.Any {
	const flags, syn, rst = 13, 2, 4
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flags, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{syn | rst}, Xor: []byte{0}},
		equal([]byte{0}),
	}
}

// from and to return the offsets of the addresses in an IP header.
func from(addr netip.Addr) uint32 {
	if addr.Is4() {
		return 12
	}
	return 8
}

func to(addr netip.Addr) uint32 { return from(addr) + uint32(len(addr.AsSlice())) }
