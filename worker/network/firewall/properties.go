package firewall

import (
	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
)

// These expressions of nftables read a property of the packet: its headers, links, connection or route.

func payload(e expression) operation {
	base, offset, size := e.number(unix.NFTA_PAYLOAD_BASE), int(e.number(unix.NFTA_PAYLOAD_OFFSET)), int(e.number(unix.NFTA_PAYLOAD_LEN))
	header := func(p *packet) value {
		switch base {
		case unix.NFT_PAYLOAD_LL_HEADER:
			return p.linkHeader().part(offset, size)
		case unix.NFT_PAYLOAD_NETWORK_HEADER:
			return p.networkHeader().part(offset, size)
		case unix.NFT_PAYLOAD_TRANSPORT_HEADER:
			return p.transportHeader().part(offset, size)
		}
		return unknown(size)
	}
	if !e.has(unix.NFTA_PAYLOAD_DREG) { // it rewrites the packet
		return func(r *run) {
			isHarmless := base == unix.NFT_PAYLOAD_NETWORK_HEADER && offset+size <= map[bool]int{false: 10, true: 8}[r.v6()]
			if !isHarmless { // it is not the class of traffic or the hop limit
				r.decide(verdict{kind: undecided})
			}
		}
	}
	to := e.register(unix.NFTA_PAYLOAD_DREG)
	return func(r *run) { r.load(to, header(&r.packet)) }
}

func meta(e expression) operation {
	key := e.number(unix.NFTA_META_KEY)
	if e.has(unix.NFTA_META_DREG) {
		to := e.register(unix.NFTA_META_DREG)
		return func(r *run) { r.load(to, r.meta(key)) }
	}
	from := e.register(unix.NFTA_META_SREG)
	switch key {
	case unix.NFT_META_MARK:
		return func(r *run) {
			r.act()
			r.mark = markOf(r.read(from, 4))
		}
	case unix.NFT_META_PKTTYPE:
		return decides(verdict{kind: undecided})
	}
	return nil
}

func (r *run) meta(key uint32) value {
	switch key {
	case unix.NFT_META_PROTOCOL:
		return r.etherType()
	case unix.NFT_META_NFPROTO:
		return known(r.family())
	case unix.NFT_META_L4PROTO:
		return known(r.protocol())
	case unix.NFT_META_PKTTYPE:
		return known(unix.PACKET_HOST)
	case unix.NFT_META_MARK:
		return r.mark.value()
	case unix.NFT_META_IIF, unix.NFT_META_IIFNAME, unix.NFT_META_IIFTYPE, unix.NFT_META_IIFGROUP:
		return r.in.property(key)
	case unix.NFT_META_OIF, unix.NFT_META_OIFNAME, unix.NFT_META_OIFTYPE, unix.NFT_META_OIFGROUP:
		return r.out.property(key)
	case unix.NFT_META_SKUID, unix.NFT_META_SKGID:
		if r.stage != answer {
			return nil
		}
	}
	return unknown(unix.IFNAMSIZ) // nothing is longer
}

// property returns what a key of "meta" says about a link, which may be nil.
func (l *link) property(key uint32) value {
	name := make([]byte, unix.IFNAMSIZ)
	switch isName := key == unix.NFT_META_IIFNAME || key == unix.NFT_META_OIFNAME; {
	case l == anyPort && isName:
		return unknown(len(name))
	case l == anyPort:
		return unknown(4)
	case isName && l != nil:
		copy(name, l.name)
		return known(name...)
	case isName:
		return known(name...)
	case l == nil && (key == unix.NFT_META_IIF || key == unix.NFT_META_OIF):
		return number(0)
	case l == nil:
		return nil
	case key == unix.NFT_META_IIF || key == unix.NFT_META_OIF:
		return number(l.index)
	case key == unix.NFT_META_IIFTYPE || key == unix.NFT_META_OIFTYPE:
		return shortNumber(l.hardware)
	}
	return number(l.group)
}

// Keys of "ct" that package unix lacks.
const ctSourceIP, ctDestinationIP, ctSourceIP6, ctDestinationIP6 = 19, 20, 21, 22

func connection(e expression) operation {
	key := e.number(unix.NFTA_CT_KEY)
	if e.has(unix.NFTA_CT_DREG) {
		to, ofAnswers := e.register(unix.NFTA_CT_DREG), rawnl.IsSet(e.Get(unix.NFTA_CT_DIRECTION))
		return func(r *run) { r.load(to, r.connection(key, ofAnswers)) }
	}
	if key != unix.NFT_CT_MARK {
		return nil
	}
	from := e.register(unix.NFTA_CT_SREG)
	return func(r *run) {
		if r.act(); r.hasConnection() {
			r.connectionMark = markOf(r.read(from, 4))
		}
	}
}

func (r *run) hasConnection() bool { return r.isTracked && !r.isUntracked }

func (r *run) connection(key uint32, ofAnswers bool) value {
	if key == unix.NFT_CT_STATE {
		return number(r.connectionState(r.state))
	}
	if !r.hasConnection() {
		return nil
	}
	source, sourcePort := r.connectionEnd(nft.Source, ofAnswers)
	destination, destinationPort := r.connectionEnd(nft.Destination, ofAnswers)
	switch key {
	case unix.NFT_CT_DIRECTION:
		return known(map[stage]byte{answer: 1}[r.stage])
	case unix.NFT_CT_STATUS:
		return number(r.connectionStatus())
	case unix.NFT_CT_MARK:
		return r.connectionMark.value()
	case unix.NFT_CT_L3PROTOCOL:
		return known(r.family())
	case unix.NFT_CT_PROTOCOL:
		return known(r.protocol())
	case unix.NFT_CT_PROTO_SRC:
		return sourcePort
	case unix.NFT_CT_PROTO_DST:
		return destinationPort
	case ctSourceIP, ctDestinationIP, ctSourceIP6, ctDestinationIP6:
		if r.v6() != (key >= ctSourceIP6) {
			return nil
		}
		if key == ctSourceIP || key == ctSourceIP6 {
			return source
		}
		return destination
	}
	return unknown(16)
}

// fib knows the types of addresses, and that a client's route leads back by the link on which it arrives.
func fib(e expression) operation {
	to, result, flags := e.register(unix.NFTA_FIB_DREG), e.number(unix.NFTA_FIB_RESULT), e.number(unix.NFTA_FIB_FLAGS)
	side := nft.Destination
	if flags&unix.NFTA_FIB_F_SADDR != 0 {
		side = nft.Source
	}
	return func(r *run) {
		switch {
		case result == unix.NFT_FIB_RESULT_ADDRTYPE:
			r.write(to, number(r.addressType(side)))
		case side != nft.Source || r.stage == answer:
			r.write(to, unknown(unix.IFNAMSIZ))
		case flags&unix.NFTA_FIB_F_PRESENT != 0:
			r.write(to, known(1))
		case result == unix.NFT_FIB_RESULT_OIF:
			r.load(to, r.in.property(unix.NFT_META_IIF))
		default:
			r.load(to, r.in.property(unix.NFT_META_IIFNAME))
		}
	}
}

// extensionHeader knows that a packet has no options of IP. Those of TCP are unknown.
func extensionHeader(e expression) operation {
	to, asksPresence := e.register(unix.NFTA_EXTHDR_DREG), e.number(unix.NFTA_EXTHDR_FLAGS)&unix.NFT_EXTHDR_F_PRESENT != 0
	switch {
	case !e.has(unix.NFTA_EXTHDR_DREG):
		return nil
	case e.number(unix.NFTA_EXTHDR_OP) == unix.NFT_EXTHDR_OP_TCPOPT:
		return unknownTest
	case asksPresence:
		return func(r *run) { r.write(to, known(0)) }
	}
	return func(r *run) { r.test(never) }
}
