package conntrack

import (
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// From linux/netfilter/nfnetlink_conntrack.h and nf_conntrack_tcp.h.
const (
	msgNew    = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_NEW
	msgGet    = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_GET
	msgDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_DELETE

	ctaNATSrc          = 6
	ctaNATDst          = 13
	ctaNATv4, ctaNATv6 = 1, 4
	ctaNATProto        = 3
	ctaNATPort         = 1
	ctaFilter          = 25
	filterBySrc        = 1 << 0
	filterByDst        = 1 << 1

	tcpEstablished = 3
	tcpTimeWait    = 7 // in this state and the later ones, the connection is over
	tcpBeLiberal   = 8 // IP_CT_TCP_FLAG_BE_LIBERAL
)

// family is an address family, with the types of the attributes that hold its addresses.
type family struct {
	number                          byte
	source, destination, natAddress uint16
}

var (
	ipv4 = family{unix.AF_INET, nl.CTA_IP_V4_SRC, nl.CTA_IP_V4_DST, ctaNATv4}
	ipv6 = family{unix.AF_INET6, nl.CTA_IP_V6_SRC, nl.CTA_IP_V6_DST, ctaNATv6}
)

func familyOf(addr netip.Addr) family {
	if addr.Is4() {
		return ipv4
	}
	return ipv6
}

func familyByNumber(number byte) family {
	if number == unix.AF_INET6 {
		return ipv6
	}
	return ipv4
}

// nat encodes a translation, ctaNATSrc or ctaNATDst, to an address and port.
func (fam family) nat(kind uint16, addr, port []byte) rawnl.Attr {
	return rawnl.Nested(kind, rawnl.Bytes(fam.natAddress, addr), rawnl.Nested(ctaNATProto, rawnl.Bytes(ctaNATPort, port)))
}

// tcpInfo encodes the TCP state of a new entry. The tracker has missed the handshake, so it is told not to check windows.
func tcpInfo(state []byte) rawnl.Attr {
	liberal := []byte{tcpBeLiberal, tcpBeLiberal} // flags and mask
	return rawnl.Nested(nl.CTA_PROTOINFO, rawnl.Nested(nl.CTA_PROTOINFO_TCP,
		rawnl.Bytes(nl.CTA_PROTOINFO_TCP_STATE, state),
		rawnl.Bytes(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, liberal),
		rawnl.Bytes(nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, liberal)))
}

// tuple encodes one direction of a connection, CTA_TUPLE_ORIG or CTA_TUPLE_REPLY.
func tuple(direction uint16, proto uint8, from, to netip.AddrPort) rawnl.Attr {
	return rawnl.Nested(direction,
		rawnl.Nested(nl.CTA_TUPLE_IP,
			rawnl.Bytes(familyOf(from.Addr()).source, from.Addr().AsSlice()),
			rawnl.Bytes(familyOf(to.Addr()).destination, to.Addr().AsSlice())),
		rawnl.Nested(nl.CTA_TUPLE_PROTO,
			rawnl.Bytes(nl.CTA_PROTO_NUM, []byte{proto}),
			rawnl.Bytes(nl.CTA_PROTO_SRC_PORT, rawnl.BE16(from.Port())),
			rawnl.Bytes(nl.CTA_PROTO_DST_PORT, rawnl.BE16(to.Port()))))
}

// key returns the body of a request about the entry that a packet matches. The kernel finds it by either direction.
func key(proto uint8, from, to netip.AddrPort) []byte {
	return rawnl.NetfilterBody(familyOf(from.Addr()).number, tuple(nl.CTA_TUPLE_ORIG, proto, from, to))
}

// Encode returns the body of the request that creates a flow's entry.
func Encode(f Flow) []byte {
	all := append(make([]rawnl.Attr, 0, 6),
		tuple(nl.CTA_TUPLE_ORIG, f.Proto, f.Client, f.Public),
		tuple(nl.CTA_TUPLE_REPLY, f.Proto, f.Public, f.Client), // the kernel applies the translations to it
		rawnl.Bytes(nl.CTA_TIMEOUT, rawnl.BE32(max(f.Life, 1))))
	translate := func(kind uint16, to netip.AddrPort) {
		all = append(all, familyOf(to.Addr()).nat(kind, to.Addr().AsSlice(), rawnl.BE16(to.Port())))
	}
	if f.Inner != f.Public {
		translate(ctaNATDst, f.Inner)
	}
	if f.Masked.IsValid() {
		translate(ctaNATSrc, f.Masked)
	}
	if f.Proto == unix.IPPROTO_TCP {
		all = append(all, tcpInfo([]byte{f.State}))
	}
	return rawnl.NetfilterBody(familyOf(f.Public.Addr()).number, all...)
}

// Decode reads the body of a message that describes an entry. Fields that the message lacks are zero.
func Decode(body []byte) Flow {
	if len(body) < rawnl.SizeofNfgenmsg {
		return Flow{}
	}
	fam, entry := familyByNumber(body[0]), body[rawnl.SizeofNfgenmsg:]
	f := Flow{
		Proto: uint8(number(entry, nl.CTA_TUPLE_ORIG, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_NUM)),
		State: uint8(number(entry, nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE)),
		Life:  number(entry, nl.CTA_TIMEOUT),
	}
	f.Client, f.Public = fam.ends(rawnl.Find(entry, nl.CTA_TUPLE_ORIG))
	if f.Inner, f.Masked = fam.ends(rawnl.Find(entry, nl.CTA_TUPLE_REPLY)); f.Masked == f.Client {
		f.Masked = netip.AddrPort{}
	}
	return f
}

// ends decodes the addresses and ports of a tuple.
func (fam family) ends(tuple []byte) (from, to netip.AddrPort) {
	end := func(address, port uint16) netip.AddrPort {
		addr, _ := netip.AddrFromSlice(rawnl.Find(tuple, nl.CTA_TUPLE_IP, address))
		return netip.AddrPortFrom(addr, uint16(number(tuple, nl.CTA_TUPLE_PROTO, port)))
	}
	return end(fam.source, nl.CTA_PROTO_SRC_PORT), end(fam.destination, nl.CTA_PROTO_DST_PORT)
}

// number decodes a nested attribute of one, two or four bytes in network byte order.
func number(b []byte, path ...uint16) (n uint32) {
	for _, digit := range rawnl.Find(b, path...) {
		n = n<<8 | uint32(digit)
	}
	return n
}
