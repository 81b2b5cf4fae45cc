package queue

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
	"drover/worker/network"
)

const (
	macSize     = 6
	frameHeader = 2*macSize + 2
	// endMarkType is the EtherType for local experiments of IEEE 802. A source sends such a frame after its datagrams.
	endMarkType = 0x88b5
	// sendWithin is how long a link may refuse a frame.
	sendWithin = 200 * time.Millisecond
)

// deliveryMAC is the sender of the frames of link.deliver, which no queue takes again. They never leave the host.
var deliveryMAC = net.HardwareAddr{0x02, 'd', 'r', 'o', 'v', 'q'}

// errStuck says that a link takes no frames, so that it is no use to try further ones.
var errStuck = errors.New("the link takes no frames")

// pattern describes frames: their EtherType, and what they have at some offsets behind the header.
type pattern struct {
	etherType uint16
	has       map[uint32][]byte
}

// announcements describes what network.Announce sends. A fenced host never does.
func announcements(addr netip.Addr) pattern {
	a := addr.AsSlice()
	if addr.Is4() {
		return pattern{unix.ETH_P_ARP, map[uint32][]byte{14: a, 24: a}}
	}
	const advertisement = 136
	return pattern{unix.ETH_P_IPV6, map[uint32][]byte{6: {unix.IPPROTO_ICMPV6}, ipv6Header: {advertisement}, ipv6Header + 8: a}}
}

// endMarks describes what sendEndMark sends.
func endMarks(addr netip.Addr) pattern {
	return pattern{endMarkType, map[uint32][]byte{0: addr.AsSlice()}}
}

// attach makes a packet socket receive only the frames of a pattern.
func (p pattern) attach(fd int) error {
	var program []unix.SockFilter
	expect := func(offset uint32, value []byte) {
		for i, b := range value {
			program = append(program,
				unix.SockFilter{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: offset + uint32(i)},
				unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(b), Jt: 1},
				unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K})
		}
	}
	expect(2*macSize, rawnl.BE16(p.etherType))
	for offset, value := range p.has {
		expect(frameHeader+offset, value)
	}
	program = append(program, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: math.MaxInt32})
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
}

// link is a packet socket on the Ethernet link that has an address.
type link struct {
	Place
	index  int
	mac    net.HardwareAddr
	socket *os.File
	raw    syscall.RawConn
	tap    *os.File // see deliver; nil until it is needed
}

// openLink opens a socket that receives a signal: the frames that end a wait. It returns nil if the address is on no
// Ethernet link.
func openLink(at Place, signal pattern) (*link, error) {
	l := &link{Place: at}
	if l.index, l.mac = network.HolderLink(at.NetNS, at.Addr); l.mac == nil {
		return nil, nil //nolint:nilnil // there are no frames to keep
	}
	err := network.Within(at.NetNS, func() error {
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0) // it receives nothing yet
		if err != nil {
			return err
		}
		l.socket = os.NewFile(uintptr(fd), "frames")
		l.raw, err = l.socket.SyscallConn()
		return errors.Join(err, signal.attach(fd), unix.Bind(fd, linkAddress(l.index, signal.etherType)))
	})
	if err != nil {
		l.close()
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	return l, nil
}

func linkAddress(index int, etherType uint16) *unix.SockaddrLinklayer {
	return &unix.SockaddrLinklayer{Ifindex: index, Protocol: binary.NativeEndian.Uint16(rawnl.BE16(etherType))}
}

func (l *link) close() {
	l.socket.Close() // a nil file only returns an error
	l.tap.Close()
}

// watch calls read whenever a signal has arrived, until the link is closed.
func (l *link) watch(read func() (more bool)) {
	for err := error(nil); err == nil; {
		err = l.raw.Read(func(uintptr) bool { return read() })
	}
}

// senders returns the machines whose signals have arrived since the last call.
func (l *link) senders() (all []net.HardwareAddr) {
	_ = l.raw.Control(func(fd uintptr) { // a closed socket has none
		for range queueLength {
			var header [frameHeader]byte
			if n, err := unix.Read(int(fd), header[:]); n == frameHeader {
				all = append(all, header[macSize:2*macSize])
			} else if !errors.Is(err, unix.ENETDOWN) { // which is reported once
				return
			}
		}
	})
	return all
}

func frame(to, from net.HardwareAddr, etherType uint16, payload []byte) []byte {
	return slices.Concat(to, from, rawnl.BE16(etherType), payload)
}

func (p packet) etherType() uint16 {
	if p.is4() {
		return unix.ETH_P_IP
	}
	return unix.ETH_P_IPV6
}

// send sends a packet to another machine.
func (l *link) send(to net.HardwareAddr, p packet) error {
	return l.write(frame(to, l.mac, p.etherType(), p))
}

// sendEndMark tells the target of a move that it has all datagrams.
func (l *link) sendEndMark(to net.HardwareAddr) error {
	const shortest = 46
	payload := make([]byte, shortest)
	copy(payload, l.Addr.AsSlice())
	return l.write(frame(to, l.mac, endMarkType, payload))
}

// deliver makes a packet arrive on the link itself. A macvlan receives what it sends to its own address. Any other link
// needs a tap device.
func (l *link) deliver(p packet) (err error) {
	f := frame(l.mac, deliveryMAC, p.etherType(), p)
	if l.Own {
		return l.write(f)
	}
	if l.tap == nil {
		if l.tap, err = network.OpenTap(l.NetNS, l.index, l.mac); err != nil {
			return errors.Join(errStuck, err)
		}
	}
	_, err = l.tap.Write(f)
	return err
}

// write sends a frame. It waits while the link is busy.
func (l *link) write(f []byte) (err error) {
	to, waits := linkAddress(l.index, binary.BigEndian.Uint16(f[2*macSize:])), false
	stuck := l.raw.Write(func(fd uintptr) (done bool) {
		if err = unix.Sendto(int(fd), f, 0, to); !errors.Is(err, unix.EAGAIN) {
			return true
		}
		if !waits {
			waits, _ = true, l.socket.SetWriteDeadline(time.Now().Add(sendWithin))
		}
		return false
	})
	if waits {
		_ = l.socket.SetWriteDeadline(time.Time{})
	}
	if stuck != nil {
		return errors.Join(errStuck, stuck)
	}
	return err
}
