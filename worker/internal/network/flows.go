package network

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
)

// Flow is a connection as this host tracks it, such as one that it forwards to a published port.
type Flow struct {
	Proto  uint8          `json:"proto"`
	Client netip.AddrPort `json:"client"`
	Public netip.AddrPort `json:"public"` // what the client has connected to
	Inner  netip.AddrPort `json:"inner"`  // the translated destination
	State  uint8          `json:"state"`  // of TCP, as the connection tracker numbers them
	Life   uint32         `json:"life"`   // seconds until it is forgotten
	// Masked is the translated source, if it is not Client.
	Masked netip.AddrPort `json:"masked,omitzero"`
}

// From linux/netfilter/nfnetlink_conntrack.h and nf_conntrack_tcp.h.
const (
	ctaNATSrc         = 6
	ctaNATDst         = 13
	ctaNATv4, ctaNAT6 = 1, 4
	ctaNATProto       = 3
	ctaNATPort        = 1
	ctaFilter         = 25
	ctaFilterOrig     = 1
	filterBySrc       = 1 << 0
	filterByDst       = 1 << 1
	tcpEstablished    = 3
	tcpBeLiberal      = 8
	tcpTimeWait       = 7 // and above: the connection is over
)

// Over reports whether the connection was closed.
func (f Flow) Over() bool { return f.State >= tcpTimeWait }

// Flows lists the forwarded connections to a local address, including recently closed ones.
func Flows(public netip.Addr) (all []Flow, err error) {
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, errs.New(errs.Failed, "open the connection tracker: %w", err)
	}
	defer func() { go c.Close() }() // which may wait for a grace period of the kernel's
	messages, err := track(c, nl.IPCTNL_MSG_CT_GET, netlink.Dump, public, func(e *netlink.AttributeEncoder) {
		if public.Is4() { // some kernels compare IPv6 addresses the wrong way round
			nest(e, nl.CTA_TUPLE_ORIG, func(e *netlink.AttributeEncoder) {
				nest(e, nl.CTA_TUPLE_IP, func(e *netlink.AttributeEncoder) { e.Bytes(nl.CTA_IP_V4_DST, public.AsSlice()) })
			})
			nest(e, ctaFilter, func(e *netlink.AttributeEncoder) {
				e.Bytes(ctaFilterOrig, binary.NativeEndian.AppendUint32(nil, filterByDst))
			})
		}
	})
	if err != nil {
		return nil, errs.New(errs.Failed, "list the forwarded connections to %s: %w", public, err)
	}
	for _, m := range messages {
		f := flowIn(m, public)
		forwarded := f.Public.Addr() == public && f.Inner != f.Public && f.Peer() == f.Client && f.Client.Addr() != public
		if forwarded && (f.Proto == unix.IPPROTO_TCP || f.Proto == unix.IPPROTO_UDP) {
			all = append(all, f)
		}
	}
	return all, nil
}

// flowIn reads an entry of the connection tracker whose addresses are of the family of like.
func flowIn(m netlink.Message, like netip.Addr) Flow {
	entry := m.Data[min(nl.SizeofNfgenmsg, len(m.Data)):]
	f := Flow{
		Proto: uint8(number(entry, nl.CTA_TUPLE_ORIG, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_NUM)),
		State: uint8(number(entry, nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE)),
		Life:  number(entry, nl.CTA_TIMEOUT),
	}
	f.Client, f.Public = ends(attribute(entry, nl.CTA_TUPLE_ORIG), like)
	if f.Inner, f.Masked = ends(attribute(entry, nl.CTA_TUPLE_REPLY), like); f.Masked == f.Client {
		f.Masked = netip.AddrPort{}
	}
	return f
}

// fits reports whether the kernel could be told of a flow.
func (f Flow) fits() bool {
	return (f.Proto == unix.IPPROTO_TCP || f.Proto == unix.IPPROTO_UDP) &&
		!slices.ContainsFunc([]netip.AddrPort{f.Client, f.Public, f.Inner, f.Peer()}, func(a netip.AddrPort) bool {
			return !a.IsValid() || a.Addr().BitLen() != f.Public.Addr().BitLen() || a.Addr().Zone() != ""
		})
}

// ParseFlows reads the flows that another host has listed for an address, in JSON.
func ParseFlows(b []byte, public netip.Addr) (all []Flow, err error) {
	if err := json.Unmarshal(b, &all); err != nil {
		return nil, err
	}
	for _, f := range all {
		if f.Public.Addr() != public || !f.fits() || f.Masked.IsValid() {
			return nil, errs.New(errs.Invalid, "%s to %s is no forwarded connection to %s", f.Client, f.Public, public)
		}
	}
	return all, nil
}

// AddFlows installs connections in this host's connection tracker, such as another host's, and replaces existing entries.
func AddFlows(all []Flow) error {
	if len(all) == 0 {
		return nil
	}
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return errs.New(errs.Failed, "open the connection tracker: %w", err)
	}
	defer func() { go c.Close() }()
	for _, f := range all {
		if err := f.replace(c); err != nil {
			return errs.New(errs.Failed, "forward the connection from %s to %s: %w", f.Client, f.Public, err)
		}
	}
	return nil
}

// Translated returns those of this host's TCP connections whose addresses or ports its firewall changes.
func Translated(all []image.Connection) (map[image.Connection]bool, error) {
	flows, err := Tracked(all)
	translated := map[image.Connection]bool{}
	for i, f := range flows {
		translated[all[i]] = f.Inner != f.Public || f.Masked.IsValid()
	}
	return translated, err
}

// OpenFlow returns an established TCP connection that is not translated, with the kernel's default life.
func OpenFlow(client, server netip.AddrPort) Flow {
	const fiveDays = 5 * 24 * 60 * 60
	return Flow{Proto: unix.IPPROTO_TCP, Client: client, Public: server, Inner: server, State: tcpEstablished, Life: fiveDays}
}

// replace installs a flow. The restore of another member of a set may add an entry for it at the same time.
func (f Flow) replace(c *netlink.Conn) (err error) {
	const tries = 5
	for range tries {
		if err = f.forget(c); err == nil {
			_, err = track(c, nl.IPCTNL_MSG_CT_NEW, netlink.Acknowledge|netlink.Create|netlink.Excl, f.Public.Addr(), f.entry)
		}
		if !errors.Is(err, unix.EEXIST) {
			break
		}
	}
	return err
}

// forget removes the entries that the packets of either end match.
func (f Flow) forget(c *netlink.Conn) error {
	remove := func(from, to netip.AddrPort) error {
		_, err := track(c, nl.IPCTNL_MSG_CT_DELETE, netlink.Acknowledge, from.Addr(), func(e *netlink.AttributeEncoder) {
			f.tuple(e, nl.CTA_TUPLE_ORIG, from, to)
		})
		return errs.Except(err, unix.ENOENT)
	}
	if err := remove(f.Client, f.Public); err != nil {
		return err
	}
	return remove(f.Inner, f.Peer())
}

// FenceFlows extends the host's fence to FINs and resets that get the address through NAT on their way out, so that
// killing a fenced copy cannot end the source's connections. Other segments pass: only a released tree sends any, and
// it would take a second to retransmit them. Open and Unfence lift this with the rest.
func FenceFlows(public netip.Addr) error {
	c, err := nftables.New()
	if err != nil {
		return errs.New(errs.Failed, "open nftables: %w", err)
	}
	addFlowsFence(c, fenceTables(public)[0], public)
	return errs.WrapAs(errs.Failed, c.Flush(), "fence the forwarded connections of %s", public)
}

// addFlowsFence adds the chain of FenceFlows to a fence's table, and returns it.
func addFlowsFence(c *nftables.Conn, t *nftables.Table, public netip.Addr) *nftables.Chain {
	chain := c.AddChain(&nftables.Chain{
		Table: t, Name: "forwarded", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPostrouting,
		Priority: nftables.ChainPriorityRef(*nftables.ChainPriorityNATSource + 1),
	})
	const flagsAt, finOrReset = 13, 0x05
	closing := append(meta(expr.MetaKeyL4PROTO, unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flagsAt, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{finOrReset}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: []byte{0}}, &expr.Verdict{Kind: expr.VerdictDrop})
	c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: ofCRIU()})
	for _, match := range packets(public) {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: append(match, closing...)})
	}
	return chain
}

// entry describes a flow to the kernel. That has not seen the handshake, so it is told not to check TCP's windows.
func (f Flow) entry(e *netlink.AttributeEncoder) {
	f.tuple(e, nl.CTA_TUPLE_ORIG, f.Client, f.Public)
	f.tuple(e, nl.CTA_TUPLE_REPLY, f.Public, f.Client)
	e.Uint32(nl.CTA_TIMEOUT, max(f.Life, 1))
	translate := func(kind uint16, to netip.AddrPort) {
		nest(e, kind, func(e *netlink.AttributeEncoder) {
			e.Bytes(byFamily[uint16](to.Addr(), ctaNATv4, ctaNAT6), to.Addr().AsSlice())
			nest(e, ctaNATProto, func(e *netlink.AttributeEncoder) { e.Uint16(ctaNATPort, to.Port()) })
		})
	}
	if f.Inner != f.Public {
		translate(ctaNATDst, f.Inner)
	}
	if f.Masked.IsValid() {
		translate(ctaNATSrc, f.Masked)
	}
	if f.Proto != unix.IPPROTO_TCP {
		return
	}
	nest(e, nl.CTA_PROTOINFO, func(e *netlink.AttributeEncoder) {
		nest(e, nl.CTA_PROTOINFO_TCP, func(e *netlink.AttributeEncoder) {
			e.Uint8(nl.CTA_PROTOINFO_TCP_STATE, f.State)
			e.Bytes(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, []byte{tcpBeLiberal, tcpBeLiberal})
			e.Bytes(nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, []byte{tcpBeLiberal, tcpBeLiberal})
		})
	})
}

func (f Flow) tuple(e *netlink.AttributeEncoder, kind uint16, from, to netip.AddrPort) {
	nest(e, kind, func(e *netlink.AttributeEncoder) {
		nest(e, nl.CTA_TUPLE_IP, func(e *netlink.AttributeEncoder) {
			e.Bytes(byFamily[uint16](from.Addr(), nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC), from.Addr().AsSlice())
			e.Bytes(byFamily[uint16](to.Addr(), nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST), to.Addr().AsSlice())
		})
		nest(e, nl.CTA_TUPLE_PROTO, func(e *netlink.AttributeEncoder) {
			e.Uint8(nl.CTA_PROTO_NUM, f.Proto)
			e.Uint16(nl.CTA_PROTO_SRC_PORT, from.Port())
			e.Uint16(nl.CTA_PROTO_DST_PORT, to.Port())
		})
	})
}

// ends reads a tuple whose addresses are of the family of like.
func ends(tuple []byte, like netip.Addr) (from, to netip.AddrPort) {
	end := func(v4, v6, port uint16) netip.AddrPort {
		addr, _ := netip.AddrFromSlice(attribute(tuple, nl.CTA_TUPLE_IP, byFamily(like, v4, v6)))
		return netip.AddrPortFrom(addr, uint16(number(tuple, nl.CTA_TUPLE_PROTO, port)))
	}
	return end(nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, nl.CTA_PROTO_SRC_PORT), end(nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, nl.CTA_PROTO_DST_PORT)
}

// track sends one request to the connection tracker, for the family of like.
func track(c *netlink.Conn, op netlink.HeaderType, flags netlink.HeaderFlags, like netip.Addr, fill func(*netlink.AttributeEncoder)) ([]netlink.Message, error) {
	e := netlink.NewAttributeEncoder()
	e.ByteOrder = binary.BigEndian
	fill(e)
	b, err := e.Encode()
	if err != nil {
		return nil, err
	}
	return c.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_CTNETLINK<<8 | op, Flags: netlink.Request | flags},
		Data:   append([]byte{byFamily[byte](like, unix.AF_INET, unix.AF_INET6), 0, 0, 0}, b...),
	})
}

func byFamily[T any](addr netip.Addr, v4, v6 T) T {
	if addr.Is4() {
		return v4
	}
	return v6
}

func nest(e *netlink.AttributeEncoder, kind uint16, fill func(*netlink.AttributeEncoder)) {
	e.Nested(kind, func(e *netlink.AttributeEncoder) error {
		fill(e)
		return nil
	})
}

// attribute returns the nested attribute at the end of path, nil if there is none.
func attribute(b []byte, path ...uint16) []byte {
	if len(path) == 0 {
		return b
	}
	for d, err := netlink.NewAttributeDecoder(b); err == nil && d.Next(); {
		if d.Type() == path[0] {
			return attribute(d.Bytes(), path[1:]...)
		}
	}
	return nil
}

// number reads such an attribute as a number in network byte order.
func number(b []byte, path ...uint16) (n uint32) {
	for _, digit := range attribute(b, path...) {
		n = n<<8 | uint32(digit)
	}
	return n
}
