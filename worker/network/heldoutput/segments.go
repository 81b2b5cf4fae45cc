package heldoutput

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// segment is an IP packet with a TCP segment, and the index of the link that it leaves by.
type segment struct {
	packet []byte
	link   uint32
}

// headers is the size of an IPv6 header, and of the shortest IPv4 packet with a segment.
const headers = 40

// sender sends whole IP packets past the queues. A fence still stops them.
type sender struct{ v4, v6 int }

// openSender opens raw sockets in the calling thread's network.
func openSender() (*sender, error) {
	s := &sender{-1, -1}
	for family, fd := range map[int]*int{unix.AF_INET: &s.v4, unix.AF_INET6: &s.v6} {
		var err error
		if *fd, err = unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW); err == nil {
			_ = unix.SetsockoptInt(*fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, socketBuffer) // else bursts lose more
			err = unix.SetsockoptInt(*fd, unix.SOL_SOCKET, unix.SO_MARK, releasedMark)
		}
		if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) {
			s.close()
			return nil, fmt.Errorf("open a raw socket: %w", err)
		}
	}
	return s, nil
}

func (s *sender) close() {
	unix.Close(s.v4)
	unix.Close(s.v6)
	s.v4, s.v6 = -1, -1
}

// send sends a segment. If that fails, TCP sends it again.
func (s *sender) send(g segment) {
	switch b := g.packet; {
	case len(b) < headers:
	case b[0]>>4 == 4:
		_ = unix.Sendto(s.v4, b, unix.MSG_DONTWAIT, &unix.SockaddrInet4{Addr: [4]byte(b[16:])})
	default:
		_ = unix.Sendto(s.v6, b, unix.MSG_DONTWAIT, &unix.SockaddrInet6{Addr: [16]byte(b[24:]), ZoneId: g.link})
	}
}

// flow is the ports and addresses of a connection.
type flow [4 + 2*16]byte

// maxFlows bounds what acks remembers. A connection that it forgets costs a needless point.
const maxFlows = 1 << 17

// acks remembers the last acknowledgement number and window of each connection.
type acks struct{ now, before map[flow][6]byte }

// age forgets the connections that have sent nothing since the last call.
func (a *acks) age() { a.now, a.before = nil, a.now }

// repeats notes a segment, and reports whether it is a bare ACK that tells the peer nothing new.
func (a *acks) repeats(b []byte) bool {
	const tcpHeader, flagACK = 20, 0x10
	if len(b) < headers {
		return false
	}
	addresses, at := b[8:headers], headers
	if b[0]>>4 == 4 {
		addresses, at = b[12:20], int(b[0]&0xf)*4
	} else if b[6] != unix.IPPROTO_TCP {
		return false
	}
	if len(b) < at+tcpHeader {
		return false
	}
	tcp := b[at:]
	var f flow
	copy(f[copy(f[:], tcp[:4]):], addresses)
	last, known := a.now[f]
	if !known {
		last, known = a.before[f]
	}
	if a.now == nil || len(a.now) >= maxFlows {
		a.now = map[flow][6]byte{}
	}
	a.now[f] = [6]byte{tcp[8], tcp[9], tcp[10], tcp[11], tcp[14], tcp[15]}
	return known && last == a.now[f] && tcp[13] == flagACK && len(tcp) == int(tcp[12]>>4)*4
}
