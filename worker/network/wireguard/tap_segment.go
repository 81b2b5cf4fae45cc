package wireguard

import (
	"bytes"
	"encoding/binary"

	"golang.org/x/sys/unix"

	"drover/worker/network"
)

// Offsets in a packet of the link: IPv4, UDP and VXLAN around an Ethernet frame.
const (
	udpAt       = 20
	etherTypeAt = 48
	innerAt     = 50
)

// Sizes of headers, offsets in them, and flags.
const (
	ethernetSize, ipv4Size, ipv6Size, tcpSize = 14, 20, 40, 20

	ipv4Length, ipv4ID, ipv4Fragment, ipv4Protocol, ipv4Checksum, ipv4Addresses = 2, 4, 6, 9, 10, 12
	ipv6Length, ipv6Protocol, ipv6Addresses                                     = 4, 6, 8
	udpLength, udpChecksum                                                      = 4, 6
	tcpSequence, tcpDataOffset, tcpFlags, tcpChecksum                           = 4, 12, 13, 16

	fin, psh, ack, cwr = 0x01, 0x08, 0x10, 0x80

	maxHeaders = innerAt + ipv6Size + 60
	maxPacket  = 1<<16 - 1
)

var be = binary.BigEndian

// segment is a packet of the link that has TCP inside.
type segment struct {
	b             []byte
	tcpAt, dataAt int
}

// segmentAt returns the segment whose TCP header is at an offset.
func segmentAt(b []byte, tcpAt int) (s segment, ok bool) {
	if tcpAt < innerAt+ipv4Size || len(b) < tcpAt+tcpSize {
		return s, false
	}
	s = segment{b, tcpAt, tcpAt + 4*int(b[tcpAt+tcpDataOffset]>>4)}
	return s, s.dataAt >= tcpAt+tcpSize && s.dataAt <= len(b) && (!s.is6() || tcpAt >= innerAt+ipv6Size)
}

func (s segment) is6() bool        { return be.Uint16(s.b[etherTypeAt:]) == unix.ETH_P_IPV6 }
func (s segment) data() []byte     { return s.b[s.dataAt:] }
func (s segment) flags() byte      { return s.b[s.tcpAt+tcpFlags] }
func (s segment) sequence() uint32 { return be.Uint32(s.b[s.tcpAt+tcpSequence:]) }

// pseudoSum returns the sum of TCP's pseudo header, for a packet of that size.
func (s segment) pseudoSum(size int) uint16 {
	addresses := s.b[innerAt+ipv4Addresses:][:8]
	if s.is6() {
		addresses = s.b[innerAt+ipv6Addresses:][:32]
	}
	return network.PseudoHeaderSum(addresses, unix.IPPROTO_TCP, size-s.tcpAt)
}

// sum returns the sum of all that TCP's checksum covers.
func (s segment) sum() uint16 { return network.AddToChecksum(s.pseudoSum(len(s.b)), s.b[s.tcpAt:]) }

// resize makes the headers before TCP's describe a packet of that size, and advances their IDs.
func (s segment) resize(size, advance int) {
	resizeIPv4(s.b[:udpAt], size, advance)
	be.PutUint16(s.b[udpAt+udpLength:], uint16(size-udpAt))
	be.PutUint16(s.b[udpAt+udpChecksum:], 0) // none: WireGuard verifies each packet
	if s.is6() {
		be.PutUint16(s.b[innerAt+ipv6Length:], uint16(size-innerAt-ipv6Size))
	} else {
		resizeIPv4(s.b[innerAt:s.tcpAt], size-innerAt, advance)
	}
}

func resizeIPv4(header []byte, size, advance int) {
	be.PutUint16(header[ipv4Length:], uint16(size))
	be.PutUint16(header[ipv4ID:], be.Uint16(header[ipv4ID:])+uint16(advance))
	be.PutUint16(header[ipv4Checksum:], 0)
	be.PutUint16(header[ipv4Checksum:], ^network.AddToChecksum(0, header))
}

// split writes the nth part of a large segment to a buffer. Each part but the last has that much data.
func (s segment) split(to []byte, n, each int) (size int, isLast bool) {
	rest := s.data()[n*each:]
	isLast = len(rest) <= each
	size = copy(to, s.b[:s.dataAt])
	size += copy(to[size:], rest[:min(each, len(rest))])

	part := segment{to[:size], s.tcpAt, s.dataAt}
	part.resize(size, n)
	tcp := part.b[s.tcpAt:]
	be.PutUint32(tcp[tcpSequence:], s.sequence()+uint32(n*each))
	if !isLast {
		tcp[tcpFlags] &^= fin | psh
	}
	if n > 0 {
		tcp[tcpFlags] &^= cwr
	}
	be.PutUint16(tcp[tcpChecksum:], 0)
	be.PutUint16(tcp[tcpChecksum:], ^part.sum())
	return size, isLast
}

// joinable returns a packet as a segment, if it is ordinary data of a stream, and intact. The kernel does not verify the
// checksums of what join makes.
func joinable(b []byte) (s segment, ok bool) {
	if len(b) < innerAt+ipv4Size+tcpSize || !isWholeIPv4(b, unix.IPPROTO_UDP) {
		return s, false
	}
	switch inner := b[innerAt:]; be.Uint16(b[etherTypeAt:]) {
	case unix.ETH_P_IP:
		s, ok = segmentAt(b, innerAt+ipv4Size)
		ok = ok && isWholeIPv4(inner, unix.IPPROTO_TCP)
	case unix.ETH_P_IPV6:
		s, ok = segmentAt(b, innerAt+ipv6Size)
		ok = ok && inner[ipv6Protocol] == unix.IPPROTO_TCP && int(be.Uint16(inner[ipv6Length:])) == len(inner)-ipv6Size
	}
	return s, ok && len(s.data()) > 0 && s.flags()&^psh == ack && s.sum() == 0xffff
}

// isWholeIPv4 reports whether b is a packet of a protocol that has no options and is no fragment.
func isWholeIPv4(b []byte, protocol byte) bool {
	const plainHeader, dontFragment = 0x45, 0x4000
	return b[0] == plainHeader && b[ipv4Protocol] == protocol && be.Uint16(b[ipv4Fragment:])&^dontFragment == 0 &&
		int(be.Uint16(b[ipv4Length:])) == len(b) && network.AddToChecksum(0, b[:ipv4Size]) == 0xffff
}

// constant returns the headers without what differs between the parts of one large segment.
func (s segment) constant(to *[maxHeaders]byte) []byte {
	h := to[:copy(to[:], s.b[:s.dataAt])]
	zero := func(at, size int) { clear(h[at : at+size]) }
	zero(ipv4Length, 4) // and the ID
	zero(ipv4Checksum, 2)
	zero(udpAt+udpLength, 4) // and the checksum
	if s.is6() {
		zero(innerAt+ipv6Length, 2)
	} else {
		zero(innerAt+ipv4Length, 4)
		zero(innerAt+ipv4Checksum, 2)
	}
	zero(s.tcpAt+tcpSequence, 4)
	zero(s.tcpAt+tcpFlags, 1)
	zero(s.tcpAt+tcpChecksum, 2)
	return h
}

// run returns the first packets as segments, as far as they are the parts of one large segment. It appends to parts.
func run(parts []segment, packets [][]byte, offset int) []segment {
	var firstHeaders, headers [maxHeaders]byte
	first, ok := joinable(packets[0][offset:])
	if !ok {
		return parts
	}
	parts = append(parts, first)
	same, size, each := first.constant(&firstHeaders), len(first.b), len(first.data())
	for _, p := range packets[1:] {
		last := parts[len(parts)-1]
		if len(last.data()) < each || last.flags()&psh != 0 {
			break
		}
		next, ok := joinable(p[offset:])
		if !ok || next.sequence() != last.sequence()+uint32(each) || !bytes.Equal(next.constant(&headers), same) {
			break
		}
		size += len(next.data())
		if len(next.data()) > each || size > maxPacket {
			break
		}
		parts = append(parts, next)
	}
	return parts
}

// join writes the headers of the large segment that a run makes. Its checksum is left for the kernel to complete.
func join(to []byte, parts []segment) segment {
	first := parts[0]
	size := first.dataAt
	for _, p := range parts {
		size += len(p.data())
	}
	whole := segment{to[:copy(to, first.b[:first.dataAt])], first.tcpAt, first.dataAt}
	whole.resize(size, 0)
	whole.b[whole.tcpAt+tcpFlags] = parts[len(parts)-1].flags()
	be.PutUint16(whole.b[whole.tcpAt+tcpChecksum:], whole.pseudoSum(size))
	return whole
}
