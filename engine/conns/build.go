package conns

import (
	"errors"
	"fmt"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/sockopt"
)

// builder makes one socket. After the first error it does nothing.
type builder struct {
	fd  int
	err error
}

// build makes the copy of a connection in the calling thread's network namespace, in the order of CRIU's soccr/soccr.c.
// The copy is in repair mode, so closing it sends nothing. clock is image.Carried.Clock. lost names the options that this
// kernel refuses.
func build(c *image.CarriedConnection, s *setup, clock uint32) (fd int, lost, err error) {
	b := builder{}
	if b.fd, err = s.owner.Makes(func() (int, error) { return newSocket(int(c.Family), c.Marks) }); err != nil {
		return -1, nil, err
	}
	lost = sockopt.Set(b.fd, s.early)
	// connect limits the receive window by the buffer, and Linux 6.1 raises that limit only when the buffer grows.
	b.set(unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, c.RcvBuf/2) // the kernel doubles it
	if c.Marks&image.IsCut == 0 {
		b.connect(&c.TCPState)
		b.agree(&c.TCPState, clock)
		if b.err == nil {
			b.err = FixSegments(b.fd, c.Peer().Addr().Is4())
		}
	}
	lost = errors.Join(lost, sockopt.Set(b.fd, s.late))
	b.set(unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, c.SndBuf/2)
	if b.err != nil {
		unix.Close(b.fd)
		return -1, nil, fmt.Errorf("rebuild the connection from %s to %s: %w", c.Local(), c.Peer(), b.err)
	}
	_ = unix.SetsockoptInt(b.fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, int(c.BufLocks)) // before Linux 5.15 the sizes stay fixed
	return b.fd, lost, nil
}

func (b *builder) set(level, name int, value uint32) { setValues(b, level, name, value) }

// setValues sets an option whose value is a list.
func setValues[T any](b *builder, level, name int, values ...T) {
	if b.err != nil {
		return
	}
	size := uintptr(len(values)) * unsafe.Sizeof(values[0])
	if _, _, e := unix.RawSyscall6(unix.SYS_SETSOCKOPT, uintptr(b.fd), uintptr(level), uintptr(name), uintptr(unsafe.Pointer(&values[0])), size, 0); e != 0 {
		b.err = fmt.Errorf("set option %d of level %d: %w", name, level, e)
	}
}

// The values of TCP_REPAIR_QUEUE.
const receiveQueue, sendQueue = 1, 2

// connect gives the socket its addresses and sequence numbers.
func (b *builder) connect(s *image.TCPState) {
	b.set(unix.SOL_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON)
	b.set(unix.SOL_TCP, unix.TCP_REPAIR_QUEUE, receiveQueue)
	b.set(unix.SOL_TCP, unix.TCP_QUEUE_SEQ, s.RcvNxt)
	b.set(unix.SOL_TCP, unix.TCP_REPAIR_QUEUE, sendQueue)
	b.set(unix.SOL_TCP, unix.TCP_QUEUE_SEQ, s.WriteSeq)
	if b.err == nil {
		b.err = unix.Bind(b.fd, socketAddress(s.Family, s.Local()))
	}
	if errors.Is(b.err, unix.EADDRNOTAVAIL) && !s.Local().Addr().Is4() { // a new address is tentative at first
		b.err = errors.Join(unix.SetsockoptInt(b.fd, unix.SOL_IP, unix.IP_FREEBIND, 1),
			unix.Bind(b.fd, socketAddress(s.Family, s.Local())), unix.SetsockoptInt(b.fd, unix.SOL_IP, unix.IP_FREEBIND, 0))
	}
	if b.err == nil {
		b.err = unix.Connect(b.fd, socketAddress(s.Family, s.Peer()))
	}
}

func socketAddress(family uint16, a netip.AddrPort) unix.Sockaddr {
	if family == unix.AF_INET && a.Addr().Is4() {
		return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
	}
	return &unix.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())}
}

// agree gives a connected socket what the two ends have agreed on.
func (b *builder) agree(s *image.TCPState, clock uint32) {
	options := append(make([]unix.TCPRepairOpt, 0, 4), unix.TCPRepairOpt{Code: unix.TCPOPT_MAXSEG, Val: uint32(s.MSSClamp)})
	if s.Agreed&agreedSACK != 0 {
		options = append(options, unix.TCPRepairOpt{Code: unix.TCPOPT_SACK_PERMITTED})
	}
	if s.Agreed&agreedScales != 0 {
		options = append(options, unix.TCPRepairOpt{Code: unix.TCPOPT_WINDOW, Val: uint32(s.SndWScale) | uint32(s.RcvWScale)<<16})
	}
	if s.Agreed&agreedStamps != 0 {
		options = append(options, unix.TCPRepairOpt{Code: unix.TCPOPT_TIMESTAMP})
		b.set(unix.SOL_TCP, unix.TCP_TIMESTAMP, s.Timestamp(clock))
	}
	setValues(b, unix.SOL_TCP, unix.TCP_REPAIR_OPTIONS, options...)
	setValues(b, unix.SOL_TCP, unix.TCP_REPAIR_WINDOW, s.Window)
}

// FixSegments gives a restored connection its full segment size.
//
// The kernel can be told the peer's limit only after connect, which has by then computed the size from the default
// limit: 524 bytes for IPv4. The kernel computes it again when the socket's IP options are set. A restored socket has
// none, so setting none changes nothing else.
func FixSegments(fd int, overIPv4 bool) error {
	if overIPv4 {
		return unix.SetsockoptString(fd, unix.SOL_IP, unix.IP_OPTIONS, "")
	}
	// IPv6 recomputes the size only for a list of options that is not empty. So set an empty SCM_RIGHTS message,
	// which IPv6 ignores, and then clear the list.
	skipped := string(unix.UnixRights())
	return errors.Join(
		unix.SetsockoptString(fd, unix.SOL_IPV6, unix.IPV6_2292PKTOPTIONS, skipped),
		unix.SetsockoptString(fd, unix.SOL_IPV6, unix.IPV6_2292PKTOPTIONS, ""))
}
