package routed

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// part is a condition or a statement of an nftables rule.
type part = []expr.Any

// Registers. A key of several fields fills the small ones from first on, which overlap register 1.
const (
	first  = unix.NFT_REG32_00
	second = unix.NFT_REG_2
)

// side is one end of a packet's way.
type side uint32

const (
	source side = iota
	destination
)

func native(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

// portField is a port as a field of a key, which is padded to four bytes.
func portField(port uint16) []byte { return []byte{byte(port >> 8), byte(port), 0, 0} }

// words returns how many small registers an address fills.
func words(like netip.Addr) uint32 { return uint32(like.BitLen() / 32) }

func compare(op expr.CmpOp, value []byte) expr.Any {
	return &expr.Cmp{Op: op, Register: 1, Data: value}
}

// not negates the last comparison of a condition.
func not(p part) part {
	p = slices.Clone(p)
	switch last := p[len(p)-1].(type) {
	case *expr.Cmp:
		p[len(p)-1] = compare(expr.CmpOpNeq, last.Data)
	case *expr.Lookup:
		p[len(p)-1] = &expr.Lookup{SourceRegister: last.SourceRegister, SetName: last.SetName, Invert: true}
	}
	return p
}

func metaIs(key expr.MetaKey, value []byte) part {
	return part{&expr.Meta{Key: key, Register: 1}, compare(expr.CmpOpEq, value)}
}

// iifKind is NFT_META_IIFKIND.
const iifKind = 26

// Conditions on links. A name without its final zero matches as a prefix.
var (
	fromOurs, toOurs = metaIs(expr.MetaKeyIIFNAME, []byte(linkPrefix)), metaIs(expr.MetaKeyOIFNAME, []byte(linkPrefix))
	isTCP, isUDP     = metaIs(expr.MetaKeyL4PROTO, []byte{unix.IPPROTO_TCP}), metaIs(expr.MetaKeyL4PROTO, []byte{unix.IPPROTO_UDP})
	fromBridge       = metaIs(iifKind, []byte("bridge\x00"))
	// isRequest matches the first segment of a connection.
	isRequest = slices.Concat(isTCP, part{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 13, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{0x12}, Xor: []byte{0}}, compare(expr.CmpOpEq, []byte{0x02}),
	})
)

func isRedirect(like netip.Addr) part {
	if like.Is6() {
		return isICMP(unix.IPPROTO_ICMPV6, 137)
	}
	return isICMP(unix.IPPROTO_ICMP, 5)
}

// isTooBig matches IPv6's "packet too big".
var isTooBig = isICMP(unix.IPPROTO_ICMPV6, 2)

func isICMP(protocol, kind byte) part {
	return append(metaIs(expr.MetaKeyL4PROTO, []byte{protocol}),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Len: 1}, compare(expr.CmpOpEq, []byte{kind}))
}

func from(link string) part { return metaIs(expr.MetaKeyIIFNAME, []byte(link+"\x00")) }
func to(link string) part   { return metaIs(expr.MetaKeyOIFNAME, []byte(link+"\x00")) }
func marked(mark int) part  { return metaIs(expr.MetaKeyMARK, native(uint32(mark))) }

func loadAddress(s side, like netip.Addr, register uint32) expr.Any {
	at, size := uint32(8), uint32(like.BitLen()/8)
	if like.Is4() {
		at = 12
	}
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: at + size*uint32(s), Len: size}
}

func loadPort(s side, register uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: 2 * uint32(s), Len: 2}
}

func is(s side, addr netip.Addr) part {
	return part{loadAddress(s, addr, 1), compare(expr.CmpOpEq, addr.AsSlice())}
}

func within(s side, p netip.Prefix) part {
	mask := net.CIDRMask(p.Bits(), p.Addr().BitLen())
	return part{
		loadAddress(s, p.Addr(), 1), &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask))},
		compare(expr.CmpOpEq, p.Addr().AsSlice()),
	}
}

func portIs(port int) part {
	return part{loadPort(destination, 1), compare(expr.CmpOpEq, portField(uint16(port))[:2])}
}

// local matches an address of the host.
func local(s side) part {
	return part{
		&expr.Fib{Register: 1, FlagSADDR: s == source, FlagDADDR: s == destination, ResultADDRTYPE: true},
		compare(expr.CmpOpEq, native(unix.RTN_LOCAL)),
	}
}

// tracked matches a packet whose connection has one of these bits in its state or its status.
func tracked(key expr.CtKey, bits uint32) part {
	return part{
		&expr.Ct{Key: key, Register: 1}, &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: native(bits), Xor: native(0)},
		compare(expr.CmpOpNeq, native(0)),
	}
}

func in(s side, like netip.Addr, set *nftables.Set) part {
	return part{loadAddress(s, like, 1), &expr.Lookup{SourceRegister: 1, SetName: set.Name}}
}

// lookUp matches a key that is in a map, and loads its value.
func lookUp(m *nftables.Set, key, value uint32) expr.Any {
	return &expr.Lookup{SourceRegister: key, DestRegister: value, IsDestRegSet: true, SetName: m.Name}
}

// mapped matches an address that is in a map, and loads its value.
func mapped(s side, like netip.Addr, m *nftables.Set, value uint32) part {
	return part{loadAddress(s, like, value), lookUp(m, value, value)}
}

// loadConnection matches TCP, and loads the keyOf its connection from the register first on. own is the local end.
func loadConnection(own side, like netip.Addr) part {
	n, peer := words(like), destination-own
	return slices.Concat(isTCP, part{
		loadAddress(own, like, first), loadPort(own, first+n), loadAddress(peer, like, first+n+1), loadPort(peer, first+2*n+1),
	})
}

// among matches a segment whose connection is in a set or a map.
func among(own side, like netip.Addr, set *nftables.Set) part {
	return append(loadConnection(own, like), &expr.Lookup{SourceRegister: first, SetName: set.Name})
}

// note adds an address to a set, or deletes it.
func note(s side, like netip.Addr, set *nftables.Set, operation uint32) part {
	return part{loadAddress(s, like, 1), &expr.Dynset{SrcRegKey: 1, SetName: set.Name, Operation: operation}}
}

func load(register uint32, value []byte) part {
	return part{&expr.Immediate{Register: register, Data: value}}
}

// setMeta does not touch the first two registers.
func setMeta(key expr.MetaKey, value int) part {
	return append(load(unix.NFT_REG_3, native(uint32(value))), &expr.Meta{Key: key, SourceRegister: true, Register: unix.NFT_REG_3})
}

func mark(value int) part { return setMeta(expr.MetaKeyMARK, value) }

// mayFragment clears the flag "don't fragment" of a whole IPv4 packet.
var mayFragment = append(load(1, []byte{0, 0}), &expr.Payload{
	OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 6, Len: 2, CsumType: expr.CsumTypeInet, CsumOffset: 10,
})

// duplicate sends a copy to the gateway in the first register, through the link in the second.
var duplicate = part{&expr.Dup{RegAddr: 1, RegDev: second, IsRegDevSet: true}}

var (
	accept, drop = part{&expr.Verdict{Kind: expr.VerdictAccept}}, part{&expr.Verdict{Kind: expr.VerdictDrop}}
	untracked    = part{&expr.Notrack{}}
	masquerade   = part{&expr.Masq{}}
)

// addChain adds a base chain, or empties it, and returns a function that adds a rule to it.
func addChain(c *nftables.Conn, t *nftables.Table, name string, kind nftables.ChainType, hook *nftables.ChainHook, priority int) func(...part) {
	chain := c.AddChain(&nftables.Chain{Table: t, Name: name, Type: kind, Hooknum: hook, Priority: nftables.ChainPriorityRef(nftables.ChainPriority(priority))})
	c.FlushChain(chain)
	return func(parts ...part) { c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: slices.Concat(parts...)}) }
}
