package network

import (
	"bytes"
	"context"
	"errors"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// AnswersTake is how long to wait for the answers to WhoHas in a local network.
const AnswersTake = 200 * time.Millisecond

// askAgain is the interval at which WhoHas repeats its question, because a frame may be lost.
const askAgain = 60 * time.Millisecond

// WhoHas probes a link's network for an address (RFC 5227, 2.1 and RFC 4862, 5.4.2), without changing any neighbour
// cache. It returns the MAC addresses that answer within wait. Holders on this host do not answer.
func WhoHas(ctx context.Context, link string, addr netip.Addr, wait time.Duration) ([]net.HardwareAddr, error) {
	return whoHas(ctx, link, addr, wait, math.MaxInt, false)
}

// reachTakes is how long Reaches waits. It is longer than AnswersTake, because here silence is a refusal.
const reachTakes = 2 * time.Second

// Reaches reports whether another machine's answer for an address arrives on a link. With asGuest it asks from a second
// MAC address, as a workload's macvlan would: many virtual networks pass only a host's own.
func Reaches(ctx context.Context, link string, addr netip.Addr, asGuest bool) (bool, error) {
	holders, err := whoHas(ctx, link, addr, reachTakes, 1, asGuest)
	return len(holders) > 0, err
}

// guestMAC returns a locally administered address that differs from host to host and from the host's own.
func guestMAC(own net.HardwareAddr) net.HardwareAddr {
	guest := slices.Clone(own)
	guest[0] = (guest[0] | 2) ^ 4
	return guest
}

// receiveFor makes a link accept frames for a MAC address while the socket is open.
func receiveFor(s syscall.RawConn, link int, mac net.HardwareAddr) (err error) {
	const unicast = 3 // PACKET_MR_UNICAST
	request := unix.PacketMreq{Ifindex: int32(link), Type: unicast, Alen: uint16(len(mac))}
	copy(request.Address[:], mac)
	closed := s.Control(func(fd uintptr) {
		err = unix.SetsockoptPacketMreq(int(fd), unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &request)
	})
	return errors.Join(err, closed)
}

// whoHas is WhoHas, but returns as soon as it has found enough holders.
func whoHas(
	ctx context.Context, link string, addr netip.Addr, wait time.Duration, enough int, asGuest bool,
) (holders []net.HardwareAddr, err error) {
	err = withLink(link, func(_ *netlink.Handle, l netlink.Link) error {
		mac := l.Attrs().HardwareAddr
		if len(mac) != 6 {
			return errs.New(errs.Refused, "link %s is no Ethernet link", link)
		}
		if asGuest {
			mac = guestMAC(mac)
		}
		protocol, question, answer := uint16(unix.ETH_P_ARP), arp(arpRequest, mac, netip.IPv4Unspecified(), addr), arpAnswer
		if addr.Is6() {
			protocol, question, answer = unix.ETH_P_IPV6, neighbourSolicitation(mac, addr), neighbourAnswer
		}
		s, err := packetSocket(l.Attrs().Index, protocol)
		if err != nil {
			return err
		}
		defer func() { go s.Close() }() // which waits for a grace period of the kernel
		raw, err := s.SyscallConn()
		if err == nil && asGuest {
			err = receiveFor(raw, l.Attrs().Index, mac)
		}
		if err != nil {
			return err
		}
		ask := func() (err error) {
			// Sendto writes into the address, and timers call ask from goroutines of their own.
			to := &unix.SockaddrLinklayer{Protocol: bigEndian(protocol), Ifindex: l.Attrs().Index, Halen: 6}
			copy(to.Addr[:], question[:6])
			closed := raw.Control(func(fd uintptr) { err = unix.Sendto(int(fd), question, 0, to) })
			return errors.Join(err, closed)
		}
		if err := ask(); err != nil {
			return errs.New(errs.Failed, "send on %s: %w", link, err)
		}
		for after := askAgain; after < wait; after += askAgain {
			defer time.AfterFunc(after, func() { _ = ask() }).Stop() // the first question has gone out
		}
		return listen(ctx, s, wait, func(frame []byte) (more bool) {
			if from := answer(frame, addr); from != nil && !slices.ContainsFunc(holders, func(h net.HardwareAddr) bool { return bytes.Equal(h, from) }) {
				holders = append(holders, from)
			}
			return len(holders) < enough
		})
	})
	if err != nil {
		return nil, errs.Wrap(err, "ask who has %s", addr)
	}
	return holders, nil
}

// Holder describes who already has an address: this host, or the first machine that answers within wait. It returns ""
// if nobody does.
func Holder(ctx context.Context, link string, address netip.Prefix, wait time.Duration) (string, error) {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return "", errs.New(errs.Failed, "list this host's addresses: %w", err)
	}
	for _, a := range own {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Unmap() == address.Addr() {
			return workload.ThisHost, nil
		}
	}
	return OtherHolder(ctx, link, address, wait)
}

// OtherHolder is Holder for other machines only.
func OtherHolder(ctx context.Context, link string, address netip.Prefix, wait time.Duration) (string, error) {
	link, err := LinkFor(link, address)
	if err != nil {
		return "", err
	}
	holders, err := whoHas(ctx, link, address.Addr(), wait, 1, false)
	if errs.KindOf(err) == errs.Refused { // not an Ethernet link
		return "", nil
	}
	if err != nil || len(holders) == 0 {
		return "", err
	}
	return "the machine with the Ethernet address " + holders[0].String(), nil
}

// packetSocket opens a socket for whole frames of one protocol on one link.
func packetSocket(link int, protocol uint16) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, errs.New(errs.Failed, "open a packet socket: %w", err)
	}
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: bigEndian(protocol), Ifindex: link}); err != nil {
		unix.Close(fd)
		return nil, errs.New(errs.Failed, "listen on link %d: %w", link, err)
	}
	return os.NewFile(uintptr(fd), "probe"), nil
}

func bigEndian(n uint16) uint16 { return n<<8 | n>>8 }

// listen gives every frame that comes in time to f, until f returns false.
func listen(ctx context.Context, s *os.File, wait time.Duration, f func([]byte) bool) error {
	if err := s.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return errs.New(errs.Failed, "wait for answers: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = s.SetReadDeadline(time.Now()) })
	defer stop()
	buf := make([]byte, 2048)
	for {
		n, err := s.Read(buf)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			readQueued(s, buf, f)
			return ctx.Err()
		case err != nil:
			return errs.New(errs.Failed, "wait for answers: %w", err)
		}
		if !f(buf[:n]) {
			return nil
		}
	}
}

// readQueued passes on the frames that have arrived already, until f returns false. Read leaves them once its deadline
// has passed, so a busy host would miss an answer that came in time.
func readQueued(s *os.File, buf []byte, f func([]byte) bool) {
	const most = 1024 // more than a socket holds by default; a flood must not keep the caller
	raw, err := s.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { // a closed socket has no frames
		for range most {
			n, err := unix.Read(int(fd), buf) // a socket with deadlines does not block
			if err != nil || !f(buf[:n]) {
				return
			}
		}
	})
}

// arpAnswer returns the sender of an ARP reply for addr, or nil for any other frame.
func arpAnswer(frame []byte, addr netip.Addr) net.HardwareAddr {
	const sender, protocolAddress = 22, 28
	if len(frame) < 42 || frame[21] != arpReply || !bytes.Equal(frame[protocolAddress:protocolAddress+4], addr.AsSlice()) {
		return nil
	}
	return bytes.Clone(frame[sender : sender+6])
}

// neighbourAnswer returns the sender of a neighbour advertisement for addr, or nil for any other frame.
func neighbourAnswer(frame []byte, addr netip.Addr) net.HardwareAddr {
	const nextHeader, icmp, target = 20, 54, 62
	if len(frame) < target+16 || frame[nextHeader] != 58 || frame[icmp] != 136 || !bytes.Equal(frame[target:target+16], addr.AsSlice()) {
		return nil
	}
	return bytes.Clone(frame[6:12])
}
