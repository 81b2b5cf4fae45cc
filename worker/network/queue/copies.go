package queue

import (
	"errors"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/network"
)

// offloadHeader is the size of struct virtio_net_hdr, which says what is left to do about a frame's size and checksum.
const offloadHeader = 10

// Copies keeps a copy of each packet that the source of a move in a cluster network sends to wait on the target. A
// rollback discards the target's queue. The copies wait in a socket's buffer of maxBytes, which nothing reads until then.
// The methods may be called from several goroutines.
type Copies struct {
	addr   netip.Addr
	opened time.Time

	mu sync.Mutex
	fd int // -1 once it is closed
}

// Copy begins to copy the packets for an address that leave by a link of the calling thread's network. The caller closes
// the result.
func Copy(addr netip.Addr, link int) (*Copies, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0) // it receives nothing yet
	if err != nil {
		return nil, errs.New(errs.Failed, "open a packet socket: %w", err)
	}
	to := pattern{unix.ETH_P_IP, map[uint32][]byte{16: addr.AsSlice()}}
	if addr.Is6() {
		to = pattern{unix.ETH_P_IPV6, map[uint32][]byte{24: addr.AsSlice()}}
	}
	err = errors.Join(to.attach(fd), unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, maxBytes/2), // the kernel doubles it
		unix.Bind(fd, linkAddress(link, unix.ETH_P_ALL)))                         // no other protocol gets outgoing frames
	if err != nil {
		unix.Close(fd)
		return nil, errs.New(errs.Failed, "copy the packets for %s: %w", addr, err)
	}
	return &Copies{addr: addr, opened: time.Now(), fd: fd}, nil
}

// Discard forgets the copies so far.
func (c *Copies) Discard() { c.each(func([]byte) {}) }

// Deliver sends the copies so far into the veth that leads to the address, as the target would have. It returns the error
// of the first that is lost.
func (c *Copies) Deliver(veth int) (err error) {
	etherType := uint16(unix.ETH_P_IPV6)
	if c.addr.Is4() {
		etherType = unix.ETH_P_IP
	}
	c.each(func(f []byte) {
		copy(f[offloadHeader:], network.VethMAC())
		if lost := unix.Sendto(c.fd, f, 0, linkAddress(veth, etherType)); err == nil {
			err = lost
		}
	})
	return errs.WrapAs(errs.Failed, err, "deliver the packets that have waited for %s", c.addr)
}

// each reads the socket until it is empty, and calls f with the frames that have left and are not too old.
func (c *Copies) each(f func(frame []byte)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := make([]byte, 128<<10)
	for left := maxBytes / packetOverhead; left > 0 && c.fd >= 0 && time.Since(c.opened) < keepFor; left-- {
		n, from, err := unix.Recvfrom(c.fd, b, unix.MSG_TRUNC)
		if errors.Is(err, unix.EAGAIN) {
			return
		}
		if from, ok := from.(*unix.SockaddrLinklayer); ok && from.Pkttype == unix.PACKET_OUTGOING && n <= len(b) {
			f(b[:n])
		}
	}
}

// Close discards the copies. It blocks for an RCU grace period, and is idempotent.
func (c *Copies) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fd >= 0 {
		unix.Close(c.fd)
		c.fd = -1
	}
}
