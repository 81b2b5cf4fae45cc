package queue

import (
	"encoding/binary"

	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
)

// packet is an IPv4 or IPv6 packet, which may be a fragment. Any machine can send it.
type packet []byte

// kind is a set of kinds of packet.
type kind uint8

const (
	request kind = 1 << iota // for a new TCP connection
	segment
	datagram

	everything = request | segment | datagram
)

// Sizes of headers without options.
const (
	ipv4Header = 20
	ipv6Header = 40
	tcpHeader  = 20
)

func (p packet) is4() bool { return len(p) > 0 && p[0]>>4 == 4 }

// parse returns a packet's two addresses, its protocol and its payload. The payload of a fragment is nil.
func (p packet) parse() (addresses []byte, protocol byte, payload []byte) {
	if p.is4() {
		const fragmentBits = 0x3fff
		at := int(p[0]&0xf) * 4
		if at < ipv4Header || len(p) < at {
			return nil, unix.IPPROTO_NONE, nil
		}
		if binary.BigEndian.Uint16(p[6:])&fragmentBits != 0 {
			return p[12:ipv4Header], p[9], nil
		}
		return p[12:ipv4Header], p[9], p[at:]
	}
	if len(p) < ipv6Header {
		return nil, unix.IPPROTO_NONE, nil
	}
	addresses, protocol, payload = p[8:ipv6Header], p[6], p[ipv6Header:]
	for len(payload) >= 8 {
		switch protocol {
		case unix.IPPROTO_FRAGMENT:
			return addresses, payload[0], nil
		case unix.IPPROTO_HOPOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_DSTOPTS:
			protocol, payload = payload[0], payload[min(len(payload), 8+8*int(payload[1])):]
		default:
			return addresses, protocol, payload
		}
	}
	return addresses, protocol, payload
}

// kind returns the kinds that a packet is of. A request is a segment too.
func (p packet) kind() kind {
	switch _, protocol, tcp := p.parse(); {
	case protocol == unix.IPPROTO_UDP:
		return datagram
	case len(tcp) >= tcpHeader && tcp[13]&(nft.SYN|nft.ACK) == nft.SYN:
		return request | segment
	}
	return segment
}

// transmission identifies a TCP segment and its retransmissions.
type transmission struct {
	addresses [32]byte
	start     [8]byte // the ports and the sequence number
	size      int
	flags     byte
}

// transmission returns false unless the packet is a whole segment that its sender repeats until it is acknowledged.
func (p packet) transmission() (t transmission, repeated bool) {
	addresses, protocol, tcp := p.parse()
	if protocol != unix.IPPROTO_TCP || len(tcp) < tcpHeader {
		return t, false
	}
	t = transmission{start: [8]byte(tcp), size: len(tcp) - int(tcp[12]>>4)*4, flags: tcp[13] & (nft.SYN | nft.FIN | nft.RST)}
	copy(t.addresses[:], addresses)
	return t, t.size > 0 || t.flags&(nft.SYN|nft.FIN) != 0
}

// backlog is the packets that wait, the oldest first. The zero value is empty.
type backlog struct {
	packets []packet
	bytes   int
	has     map[transmission]bool
}

// add appends a packet, unless it is a retransmission of one that waits. It returns false if there is no room.
func (b *backlog) add(p packet) (fits bool) {
	t, repeated := p.transmission()
	if repeated && b.has[t] {
		return true
	}
	size := cap(p) + packetOverhead
	if b.bytes+size > maxBytes {
		return false
	}
	if b.packets, b.bytes = append(b.packets, p), b.bytes+size; repeated {
		if b.has == nil {
			b.has = map[transmission]bool{}
		}
		b.has[t] = true
	}
	return true
}

// takeUnless removes the packets that do not stay, and returns them in their order.
func (b *backlog) takeUnless(stays func(packet) bool) (taken []packet) {
	all := b.packets
	*b = backlog{}
	for _, p := range all {
		if stays(p) {
			b.add(p)
		} else {
			taken = append(taken, p)
		}
	}
	return taken
}
