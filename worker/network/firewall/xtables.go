package firewall

import (
	"crypto/rand"
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
)

// This file has the matches and targets of iptables, which both its variants use. Their settings are the structures of
// linux/netfilter/xt_*.h.

// settings is such a structure. It reads as zeros beyond its end.
type settings []byte

func (s settings) bytes(at, size int) []byte {
	b := make([]byte, size)
	copy(b, s[min(at, len(s)):])
	return b
}

func (s settings) u8(at int) byte    { return s.bytes(at, 1)[0] }
func (s settings) u16(at int) uint16 { return binary.NativeEndian.Uint16(s.bytes(at, 2)) }
func (s settings) u32(at int) uint32 { return binary.NativeEndian.Uint32(s.bytes(at, 4)) }

// matchEssence returns what two hosts must have in common for a match to be the same. A match names an ipset only by its number,
// so none is like another.
func matchEssence(name string, info []byte) []byte {
	if name == "set" {
		return []byte(rand.Text())
	}
	return slices.Concat([]byte(name), info)
}

func tests(test func(*run) match) operation { return func(r *run) { r.test(test(r)) } }

func limits(matchesExcess bool) operation { return func(r *run) { r.limit(matchesExcess) } }

// xtMatch returns nil for a match that always holds.
func xtMatch(name string, revision uint32, s settings) operation {
	switch {
	case name == "comment":
		return nil
	case name == "tcp", name == "udp":
		return tests(func(r *run) match { return r.matchTransport(name == "udp", s) })
	case name == "multiport" && revision == 1:
		return tests(func(r *run) match { return r.matchPorts(s) })
	case name == "conntrack" && revision == 3:
		return tests(func(r *run) match { return r.matchConnection(s) })
	case name == "state":
		return tests(func(r *run) match { return matchIf(r.connectionState(r.state)&s.u32(0) != 0) })
	case name == "addrtype" && revision == 1:
		return tests(func(r *run) match {
			side := func(s nft.Side, types uint16, inverted bool) bool {
				return types == 0 || (types&(1<<r.addressType(s)) != 0) != inverted
			}
			return matchIf(side(nft.Source, s.u16(0), s.u32(4)&1 != 0) && side(nft.Destination, s.u16(2), s.u32(4)&2 != 0))
		})
	case name == "iprange" && revision == 1:
		return tests(func(r *run) match { return r.matchRange(nft.Source, s).and(r.matchRange(nft.Destination, s)) })
	case name == "mark" && revision == 1:
		return tests(func(r *run) match { return matchMark(r.mark, s) })
	case name == "connmark" && revision == 1:
		return tests(func(r *run) match { return matchIf(r.hasConnection()).and(matchMark(r.connectionMark, s)) })
	case name == "pkttype":
		return tests(func(*run) match { return matchIf(s.u32(0) == unix.PACKET_HOST).unless(s.u32(4) != 0) })
	case name == "rpfilter":
		const inverted = 8
		return tests(func(*run) match { return matchIf(s.u8(0)&inverted == 0) })
	case slices.Contains([]string{"rt", "frag", "hbh", "dst", "ah", "esp", "mh", "icmp", "icmp6"}, name): // headers that it lacks
		return tests(func(*run) match { return never })
	case name == "limit":
		return limits(false)
	case name == "connlimit" && revision == 1:
		return limits(s.u32(20)&1 == 0)
	case name == "hashlimit" && revision >= 2:
		const mode, above = 272, 16
		return limits(s.u32(mode)&above != 0)
	case name == "recent":
		const hits, action, inverted, adds = 4, 8, 9, 2
		if s.u8(action) == adds || s.u32(hits) > 1 { // otherwise it may ask for a knock at another port
			return limits((s.u8(action) != adds) != (s.u8(inverted) != 0))
		}
	}
	return tests(func(*run) match { return perhaps })
}

func portBetween(port value, low, high uint16) match {
	if low == 0 && high == 0xffff {
		return always
	}
	return port.ordered(rawnl.BE16(low), rawnl.BE16(high), false)
}

func (r *run) matchTransport(udp bool, s settings) match {
	const option, flagMask, flagsSet = 8, 9, 10
	inverted := s.u8(11)
	if udp {
		inverted = s.u8(8)
	}
	m := portBetween(r.port(nft.Source), s.u16(0), s.u16(2)).unless(inverted&1 != 0).
		and(portBetween(r.port(nft.Destination), s.u16(4), s.u16(6)).unless(inverted&2 != 0))
	if udp {
		return m
	}
	if s.u8(option) != 0 {
		m = m.and(perhaps)
	}
	return m.and(matchIf(r.tcpFlags()&s.u8(flagMask) == s.u8(flagsSet)).unless(inverted&4 != 0))
}

func (r *run) matchPorts(s settings) (m match) {
	const sides, count, ports, beginsRange, inverted = 0, 1, 2, 32, 47
	const onlySource, onlyDestination = 0, 1
	for i := 0; i < int(s.u8(count)); i++ {
		low := s.u16(ports + 2*i)
		if s.u8(beginsRange+i) != 0 {
			i++
		}
		high := s.u16(ports + 2*i)
		if s.u8(sides) != onlyDestination {
			m = m.or(portBetween(r.port(nft.Source), low, high))
		}
		if s.u8(sides) != onlySource {
			m = m.or(portBetween(r.port(nft.Destination), low, high))
		}
	}
	return m.unless(s.u8(inverted) != 0)
}

func (r *run) matchRange(side nft.Side, s settings) match {
	flags, address := s.u8(64)>>side, r.address(side)
	if flags&1 == 0 {
		return always
	}
	at := 32 * int(side)
	return address.ordered(s.bytes(at, len(address)), s.bytes(at+16, len(address)), r.v6()).unless(flags&0x10 != 0)
}

func matchMark(m mark, s settings) match {
	return m.value().masked(s.bytes(4, 4), nil).equals(s.bytes(0, 4), false).unless(s.u8(8) != 0)
}

// matchNetwork tests an address against one with a mask.
func (r *run) matchNetwork(address value, network, mask []byte) match {
	wanted, _ := known(network[:len(address)]...).masked(mask, nil).bytes()
	return address.masked(mask, nil).equals(wanted, r.v6())
}

// matchConnection reads a struct xt_conntrack_mtinfo3.
func (r *run) matchConnection(s settings) match {
	const byState, byProtocol, byAddress, byStatus, byExpiry, byPort, byDirection = 1, 2, 4, 0x40, 0x80, 0x100, 0x1000
	const wasDNAT, untracked = 1 << 7, 1 << 8
	asked, inverted, m := s.u16(146), s.u16(148), always
	test := func(flag uint16, result match) {
		if asked&flag != 0 {
			m = m.and(result.unless(inverted&flag != 0))
		}
	}
	state := r.connectionState(r.state)
	if state == stateUntracked {
		state = untracked
	} else if r.hasConnection() && r.server != r.asked {
		state |= wasDNAT
	}
	test(byState, matchIf(uint32(s.u16(150))&state != 0))
	if !r.hasConnection() {
		return m.and(matchIf(asked&byState != 0))
	}
	test(byProtocol, matchIf(s.u16(136) == uint16(r.protocol())))
	test(byStatus, matchIf(uint32(s.u16(152))&r.connectionStatus() != 0))
	test(byExpiry, perhaps)
	test(byDirection, matchIf(r.stage != answer))
	for i := range 4 { // the source and the destination, in both directions
		address, port := r.connectionEnd(nft.Side(i%2), i >= 2)
		test(byAddress<<i, r.matchNetwork(address, s.bytes(32*i, 16), s.bytes(32*i+16, 16)))
		test(byPort<<i, portBetween(port, s.u16(138+2*i), s.u16(154+2*i)))
	}
	return m
}

// xtTarget returns nil for a target that has no bearing on a packet's fate. It notes in a rule to where that translates.
func xtTarget(in *rule, name string, revision uint32, s settings) operation {
	switch name {
	case "LOG", "NFLOG", "TRACE", "AUDIT", "TCPMSS", "TCPOPTSTRIP", "CHECKSUM", "CLASSIFY", "TOS", "DSCP", "ECN", "TTL", "HL", "SET", "TEE", "SECMARK", "CONNSECMARK":
		return nil
	case "REJECT":
		return decides(verdict{kind: drop})
	case "NOTRACK":
		return noTrack
	case "CT":
		if s.u16(0)&1 == 0 {
			return nil
		}
		return noTrack
	case "MARK":
		return func(r *run) {
			r.act()
			r.mark.number = r.mark.number&^s.u32(4) ^ s.u32(0)
		}
	case "CONNMARK":
		return func(r *run) { r.markConnection(revision, s) }
	case "DNAT", "REDIRECT":
		in.translates = translationOf(in.chain.family, name, revision, s)
	}
	return decides(verdict{kind: undecided})
}

// markConnection reads a struct xt_connmark_tginfo1 or 2.
func (r *run) markConnection(revision uint32, s settings) {
	const sets, saves = 0, 1
	mode, isShifted := s.u8(12), false
	if revision == 2 {
		mode, isShifted = s.u8(14), s.u8(13) != 0
	}
	if r.act(); !r.hasConnection() {
		return
	}
	onPacket, onConnection := r.mark, r.connectionMark
	isUnknown := isShifted || onPacket.isUnknown || onConnection.isUnknown
	switch ofConnection, ofPacket := s.u32(4), s.u32(8); mode {
	case sets:
		r.connectionMark = mark{onConnection.number&^ofConnection ^ s.u32(0), isUnknown}
	case saves:
		r.connectionMark = mark{onConnection.number&^ofConnection ^ onPacket.number&ofPacket, isUnknown}
	default:
		r.mark = mark{onPacket.number&^ofPacket ^ onConnection.number&ofConnection, isUnknown}
	}
}

// translationOf reads a struct nf_nat_range, or IPv4's older nf_nat_ipv4_multi_range_compat.
func translationOf(family byte, name string, revision uint32, s settings) netip.AddrPort {
	address, port := s.bytes(4, 16), s.bytes(36, 2)
	if family == unix.NFPROTO_IPV4 && revision == 0 {
		address, port = s.bytes(8, 4), s.bytes(16, 2)
	} else if family == unix.NFPROTO_IPV4 {
		address = address[:4]
	}
	if name == "REDIRECT" {
		address = nil
	}
	addr, _ := netip.AddrFromSlice(address)
	return netip.AddrPortFrom(addr, binary.BigEndian.Uint16(port))
}
