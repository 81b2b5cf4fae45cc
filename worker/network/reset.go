package network

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/wait"
)

// A peer answers a repeated handshake with its real sequence numbers, once in 500 ms for each connection
// (net.ipv4.tcp_invalid_ratelimit). A segment or an answer may be lost.
const (
	resetRounds = 3
	resetEvery  = 600 * time.Millisecond
	// A batch must fit into the queue that waits for the peer's MAC address.
	resetsAtOnce = 64
	resetPause   = time.Millisecond
)

// ResetPeers makes the peers of lost connections reset them now, instead of at their next send. It takes about two
// seconds and does not harm connections that still exist.
//
// It needs no sequence numbers. It repeats this end's first handshake segment, and the peer answers with an ACK (RFC
// 5961, 4.2). The local kernel does not know the connection and sends a reset with the ACK's number (RFC 9293,
// 3.10.7.1). Stateful firewalls let a repeated handshake through.
//
// It skips peers on this host, and connections whose local address is not in the namespace.
func ResetPeers(ctx context.Context, nsPath string, all []image.Connection) error {
	var sockets rawSockets
	defer sockets.close()
	err := within(nsPath, func() error {
		own, err := net.InterfaceAddrs()
		if err != nil {
			return errs.New(errs.Failed, "list the addresses in %s: %w", where(nsPath), err)
		}
		all = fromHere(own, all)
		return sockets.open()
	})
	if err != nil {
		return errs.Wrap(err, "tell peers that their connections have ended")
	}
	for round := 0; round < resetRounds && len(all) > 0; round++ {
		if round > 0 && !wait.Sleep(ctx, resetEvery) {
			return ctx.Err()
		}
		for some := range slices.Chunk(all, resetsAtOnce) {
			for _, c := range some {
				sockets.send(c)
			}
			if !wait.Sleep(ctx, resetPause) {
				return ctx.Err()
			}
		}
	}
	return nil
}

// fromHere returns the connections from one of our own addresses to a peer that has none of them.
func fromHere(own []net.Addr, all []image.Connection) (from []image.Connection) {
	held := map[netip.Addr]bool{}
	for _, a := range own {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			held[p.Addr().Unmap()] = true
		}
	}
	for _, c := range all {
		if peer := c.Peer.Addr(); held[c.Local.Addr()] && !held[peer] && !peer.IsLoopback() && !peer.IsUnspecified() {
			from = append(from, c)
		}
	}
	return from
}

// rawSockets send whole IP packets, and receive none.
type rawSockets struct{ v4, v6 *os.File }

func (s *rawSockets) open() (err error) {
	if s.v4, err = rawSocket(unix.AF_INET); err != nil {
		return err
	}
	s.v6, err = rawSocket(unix.AF_INET6)
	return errs.Except(err, unix.EAFNOSUPPORT) // then there are no such connections either
}

func rawSocket(family int) (*os.File, error) {
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return nil, errs.New(errs.Failed, "open a raw socket: %w", err)
	}
	return os.NewFile(uintptr(fd), "reset"), nil
}

func (s *rawSockets) close() {
	s.v4.Close() // nil is fine
	s.v6.Close()
}

// send sends the first segment of this end's handshake. One that cannot be sent is as good as lost.
func (s *rawSockets) send(c image.Connection) {
	from, to, segment := c.Local.Addr(), c.Peer.Addr(), handshake(c)
	switch {
	case to.Is4():
		// The kernel fills in the length, the identification and the checksum.
		header := slices.Concat([]byte{0x45, 0, 0, 0, 0, 0, 0x40, 0, 64, unix.IPPROTO_TCP, 0, 0}, from.AsSlice(), to.AsSlice())
		_ = unix.Sendto(int(s.v4.Fd()), append(header, segment...), unix.MSG_DONTWAIT, &unix.SockaddrInet4{Addr: to.As4()})
	case s.v6 != nil:
		header := slices.Concat([]byte{0x60, 0, 0, 0, 0, byte(len(segment)), unix.IPPROTO_TCP, 64}, from.AsSlice(), to.AsSlice())
		_ = unix.Sendto(int(s.v6.Fd()), append(header, segment...), unix.MSG_DONTWAIT, &unix.SockaddrInet6{Addr: to.As16()})
	}
}

// handshake returns a SYN, or a SYN-ACK if the peer opened the connection, with random sequence numbers.
func handshake(c image.Connection) []byte {
	const syn, ack, words = 0x02, 0x10, 5
	flags := byte(syn)
	if c.Accepted {
		flags |= ack
	}
	b := binary.BigEndian.AppendUint16(nil, c.Local.Port())
	b = binary.BigEndian.AppendUint16(b, c.Peer.Port())
	b = binary.BigEndian.AppendUint32(b, rand.Uint32())
	b = binary.BigEndian.AppendUint32(b, rand.Uint32())
	b = append(b, words<<4, flags, 0xff, 0xff, 0, 0, 0, 0)
	binary.BigEndian.PutUint16(b[16:], Checksum(c.Local.Addr(), c.Peer.Addr(), unix.IPPROTO_TCP, b))
	return b
}
