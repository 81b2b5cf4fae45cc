package firewall

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
)

// stage says which packet of a connection is meant.
type stage int

const (
	firstPacket stage = iota
	answer
	laterPacket
)

// packet is what the rules see of a packet between any client and a service.
type packet struct {
	stage stage
	udp   bool
	// asked is where the client connects to. server is the same, until a container's manager has translated it.
	asked, server netip.AddrPort
	isForwarded   bool  // server is no address of this host
	isTracked     bool  // it has passed the connection tracker, or bypassed it
	in, out       *link // nil if it has none at this hook
}

func (p *packet) v6() bool { return p.asked.Addr().Is6() }

func (p *packet) protocol() byte {
	if p.udp {
		return unix.IPPROTO_UDP
	}
	return unix.IPPROTO_TCP
}

func (p *packet) family() byte {
	if p.v6() {
		return unix.NFPROTO_IPV6
	}
	return unix.NFPROTO_IPV4
}

func (p *packet) etherType() value {
	if p.v6() {
		return known(rawnl.BE16(unix.ETH_P_IPV6)...)
	}
	return known(rawnl.BE16(unix.ETH_P_IP)...)
}

// isClient reports whether one side of the packet is the client's.
func (p *packet) isClient(s nft.Side) bool { return (s == nft.Source) != (p.stage == answer) }

func (p *packet) address(s nft.Side) value {
	if p.isClient(s) {
		return p.client()
	}
	return known(p.server.Addr().AsSlice()...)
}

func (p *packet) client() value { return clientAddress(p.asked.Addr().BitLen() / 8) }

func (p *packet) port(s nft.Side) value {
	if p.isClient(s) {
		return unknown(2)
	}
	return known(rawnl.BE16(p.server.Port())...)
}

// addressType returns the RTN_* constant of one side's address.
func (p *packet) addressType(s nft.Side) uint32 {
	if p.isClient(s) || p.isForwarded {
		return unix.RTN_UNICAST
	}
	return unix.RTN_LOCAL
}

func (p *packet) tcpFlags() byte {
	return [...]byte{firstPacket: nft.SYN, answer: nft.SYN | nft.ACK, laterPacket: nft.ACK}[p.stage]
}

func (p *packet) linkHeader() value { return slices.Concat(unknown(12), p.etherType()) }

func (p *packet) networkHeader() value {
	if p.v6() {
		return slices.Concat(unknown(6), known(p.protocol()), unknown(1), p.address(nft.Source), p.address(nft.Destination))
	}
	const version, dontFragment = 0x45, 0x40
	return slices.Concat(known(version), unknown(5), known(dontFragment, 0), unknown(1), known(p.protocol()), unknown(2),
		p.address(nft.Source), p.address(nft.Destination))
}

func (p *packet) transportHeader() value {
	ports := slices.Concat(p.port(nft.Source), p.port(nft.Destination))
	if p.udp {
		return ports
	}
	return slices.Concat(ports, unknown(9), known(p.tcpFlags()))
}

// Bits of a connection's state and status, from linux/netfilter/nf_conntrack_common.h.
const (
	stateInvalid, stateEstablished, stateNew, stateUntracked = 1, 2, 8, 64
	statusSeenReply, statusAssured, statusConfirmed          = 2, 4, 8
	statusDNAT                                               = 32
)

func (p *packet) connectionState(s state) uint32 {
	switch {
	case s.isUntracked:
		return stateUntracked
	case !p.isTracked:
		return stateInvalid
	case p.stage == firstPacket:
		return stateNew
	}
	return stateEstablished
}

func (p *packet) connectionStatus() uint32 {
	status := [...]uint32{answer: statusSeenReply | statusConfirmed, laterPacket: statusSeenReply | statusConfirmed | statusAssured}[p.stage]
	if p.server != p.asked {
		status |= statusDNAT
	}
	return status
}

// connectionEnd returns an address and a port of the tracked connection, in its original direction or in that of its answers.
func (p *packet) connectionEnd(s nft.Side, ofAnswers bool) (address, port value) {
	if (s == nft.Source) != ofAnswers {
		return p.client(), unknown(2)
	}
	end := p.asked
	if ofAnswers {
		end = p.server
	}
	return known(end.Addr().AsSlice()...), known(rawnl.BE16(end.Port())...)
}

// mark is a packet's or a connection's mark.
type mark struct {
	number    uint32
	isUnknown bool
}

func (m mark) value() value {
	if m.isUnknown {
		return unknown(4)
	}
	return number(m.number)
}

func markOf(v value) mark {
	b, ok := v.bytes()
	return mark{rawnl.Uint32(b), !ok}
}

// number returns a value in the host's byte order.
func number(n uint32) value { return known(rawnl.U32(n)...) }

func shortNumber(n uint16) value { return known(binary.NativeEndian.AppendUint16(nil, n)...) }
