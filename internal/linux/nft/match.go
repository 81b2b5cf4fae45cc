package nft

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// Part is a match or a statement: the few expressions that nft(8) makes of a phrase such as "tcp dport 80" or "drop". A rule
// is a concatenation of parts. Parts may be shared, so join them with slices.Concat. Matches overwrite register 1.
type Part = []expr.Any

// Side selects a packet's source or destination.
type Side uint32

// The sides, in the order in which IP, TCP and UDP headers have their addresses and ports.
const (
	Source Side = iota
	Destination
)

// Flags of a TCP header.
const (
	FIN = 0x01
	SYN = 0x02
	RST = 0x04
	ACK = 0x10
)

// Matches for TCP, for UDP, and for the first segment of a TCP connection.
var (
	IsTCP = ProtocolIs(unix.IPPROTO_TCP)
	IsUDP = ProtocolIs(unix.IPPROTO_UDP)
	IsSYN = slices.Clip(slices.Concat(IsTCP, TCPFlagsAre(SYN|ACK, SYN)))
	// HasSYN also matches the answer to a connection request.
	HasSYN = slices.Clip(slices.Concat(IsTCP, TCPFlagsAre(SYN, SYN)))
)

// Matches for packets that arrive or leave by the loopback link.
var (
	FromLoopback = MetaIs(expr.MetaKeyIIFTYPE, binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_LOOPBACK))
	ToLoopback   = MetaIs(expr.MetaKeyOIFTYPE, binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_LOOPBACK))
)

// Compare compares register 1 with a value.
func Compare(op expr.CmpOp, value []byte) expr.Any {
	return &expr.Cmp{Op: op, Register: 1, Data: value}
}

func equal(value []byte) expr.Any { return Compare(expr.CmpOpEq, value) }

// and clears the bits of register 1 that are not in mask.
func and(mask []byte) expr.Any {
	return &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask))}
}

// Not negates the last test of a match, which must be for equality or for membership of a set. Earlier tests still apply.
func Not(p Part) Part {
	p = slices.Clone(p)
	switch last := p[len(p)-1].(type) {
	case *expr.Cmp:
		p[len(p)-1] = Compare(expr.CmpOpNeq, last.Data)
	case *expr.Lookup:
		p[len(p)-1] = &expr.Lookup{SourceRegister: last.SourceRegister, SetName: last.SetName, SetID: last.SetID, Invert: true}
	}
	return p
}

// LoadMeta loads an item of a packet's metadata into a register.
func LoadMeta(key expr.MetaKey, register uint32) expr.Any {
	return &expr.Meta{Key: key, Register: register}
}

// MetaIs matches an item of a packet's metadata that begins with value.
func MetaIs(key expr.MetaKey, value []byte) Part { return Part{LoadMeta(key, 1), equal(value)} }

// FamilyOf matches packets of the IP version of an address. In an inet table it must precede a match on addresses.
func FamilyOf(addr netip.Addr) Part {
	if addr.Is4() {
		return MetaIs(expr.MetaKeyNFPROTO, []byte{unix.NFPROTO_IPV4})
	}
	return MetaIs(expr.MetaKeyNFPROTO, []byte{unix.NFPROTO_IPV6})
}

// ProtocolIs matches a transport protocol, such as IPPROTO_TCP.
func ProtocolIs(protocol byte) Part { return MetaIs(expr.MetaKeyL4PROTO, []byte{protocol}) }

// ProtocolIn matches the transport protocols in a named set.
func ProtocolIn(set *nftables.Set) Part {
	return Part{LoadMeta(expr.MetaKeyL4PROTO, 1), SetLookup(set, 1)}
}

// MarkIs matches a firewall mark.
func MarkIs(mark int) Part { return MetaIs(expr.MetaKeyMARK, rawnl.U32(uint32(mark))) }

// FromLink matches packets that arrive by the named link.
func FromLink(name string) Part { return MetaIs(expr.MetaKeyIIFNAME, rawnl.CString(name)) }

// ToLink matches packets that leave by the named link.
func ToLink(name string) Part { return MetaIs(expr.MetaKeyOIFNAME, rawnl.CString(name)) }

func loadPayload(base expr.PayloadBase, offset, size, register uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: base, Offset: offset, Len: size}
}

// FromMAC matches the sender of a frame. A match on an Ethernet link must precede it.
func FromMAC(mac net.HardwareAddr) Part {
	return Part{loadPayload(expr.PayloadBaseLLHeader, 6, 6, 1), equal(mac)}
}

// NetworkHeaderHas matches bytes at an offset in the IP or ARP header.
func NetworkHeaderHas(offset uint32, value []byte) Part {
	return Part{loadPayload(expr.PayloadBaseNetworkHeader, offset, uint32(len(value)), 1), equal(value)}
}

// TransportHeaderHas matches bytes at an offset from the start of the TCP, UDP or ICMP header.
func TransportHeaderHas(offset uint32, value []byte) Part {
	return Part{loadPayload(expr.PayloadBaseTransportHeader, offset, uint32(len(value)), 1), equal(value)}
}

// ICMPTypeIs matches a type of message of IPPROTO_ICMP or IPPROTO_ICMPV6.
func ICMPTypeIs(protocol, kind byte) Part {
	return slices.Concat(ProtocolIs(protocol), TransportHeaderHas(0, []byte{kind}))
}

// TCPFlagsAre matches segments in which, of the flags in mask, exactly those in set are set. IsTCP must precede it.
func TCPFlagsAre(mask, set byte) Part {
	const flagsAt = 13
	return Part{loadPayload(expr.PayloadBaseTransportHeader, flagsAt, 1, 1), and([]byte{mask}), equal([]byte{set})}
}

// LoadAddress loads an address into a register, from a packet of the same IP version as like.
func LoadAddress(s Side, like netip.Addr, register uint32) expr.Any {
	at, size := uint32(8), uint32(like.BitLen()/8)
	if like.Is4() {
		at = 12
	}
	return loadPayload(expr.PayloadBaseNetworkHeader, at+size*uint32(s), size, register)
}

// AddressIs matches one address.
func AddressIs(s Side, addr netip.Addr) Part {
	return Part{LoadAddress(s, addr, 1), equal(addr.AsSlice())}
}

// AddressWithin matches the addresses of a prefix, whose host bits must be zero.
func AddressWithin(s Side, p netip.Prefix) Part {
	return Part{LoadAddress(s, p.Addr(), 1), and(net.CIDRMask(p.Bits(), p.Addr().BitLen())), equal(p.Addr().AsSlice())}
}

// AddressIn matches the addresses in a named set, which are of the same IP version as like.
func AddressIn(s Side, like netip.Addr, set *nftables.Set) Part {
	return Part{LoadAddress(s, like, 1), SetLookup(set, 1)}
}

// AddressIsLocal matches the host's own addresses.
func AddressIsLocal(s Side) Part {
	return Part{
		&expr.Fib{Register: 1, FlagSADDR: s == Source, FlagDADDR: s == Destination, ResultADDRTYPE: true},
		equal(rawnl.U32(unix.RTN_LOCAL)),
	}
}

// LoadPort loads a TCP or UDP port into a register.
func LoadPort(s Side, register uint32) expr.Any {
	return loadPayload(expr.PayloadBaseTransportHeader, 2*uint32(s), 2, register)
}

// PortIs matches one port. A match on the protocol must precede it.
func PortIs(s Side, port uint16) Part { return Part{LoadPort(s, 1), equal(rawnl.BE16(port))} }

// PortIn matches the ports in a set. A match on the protocol must precede it.
func PortIn(s Side, set *nftables.Set) Part {
	return Part{LoadPort(s, 1), &expr.Lookup{SourceRegister: 1, SetName: set.Name, SetID: set.ID}}
}

// CtHas matches a packet whose tracked connection has any of the bits in its state or status, as key selects.
func CtHas(key expr.CtKey, bits uint32) Part {
	return Part{&expr.Ct{Key: key, Register: 1}, and(rawnl.U32(bits)), Compare(expr.CmpOpNeq, rawnl.U32(0))}
}

// SetLookup matches if a named set has the key that starts at a register. Before Linux 6.5, a map needs MapLookup.
func SetLookup(set *nftables.Set, key uint32) expr.Any {
	return &expr.Lookup{SourceRegister: key, SetName: set.Name}
}

// MapLookup matches if a named map has the key that starts at one register, and loads its value into another.
func MapLookup(m *nftables.Set, key, value uint32) expr.Any {
	return &expr.Lookup{SourceRegister: key, DestRegister: value, IsDestRegSet: true, SetName: m.Name}
}
