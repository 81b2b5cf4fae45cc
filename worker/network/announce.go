package network

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/wait"
)

// Announcements are repeated, because a neighbour that misses them keeps the old MAC address until its cache entry
// expires.
const (
	announcements = 3
	announceEvery = 50 * time.Millisecond
	// A link may drop an announcement: its queue is full, or the TimedFence of an expired lease still stands. It is then
	// tried again, for about as long as a neighbour takes to ask by itself.
	droppedEvery = 200 * time.Millisecond
	droppedFor   = time.Minute
)

// Announce tells the neighbours that the address is here. IPv4 uses gratuitous ARP, as both request and reply because
// systems differ; IPv6 uses an unsolicited neighbour advertisement. The first is sent before Announce returns, even
// behind a fence, so call it only if the address may be visible. Two more follow in the background, unless the address
// is fenced or removed. In a workload's own namespace, the link's other addresses are announced with it.
// Neighbours that the link is waiting for are asked for again first.
//
// The error is an errs.NotFound if the address is not here. After an error in sending, the background goes on trying.
func Announce(ctx context.Context, nsPath string, addr netip.Addr) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var senders []*sender
	var here bool
	err := within(nsPath, func() error {
		return eachAddress(addr, func(h *netlink.Handle, a netlink.Addr) error {
			here = true
			s, err := newSender(h, a.LinkIndex, addr)
			if s != nil {
				senders = append(senders, s)
				s.askAgain(h, addr)
			}
			if s != nil && nsPath != "" {
				err = s.addOthers(h, addr)
			}
			return err
		})
	})
	switch {
	case err != nil:
		closeAll(senders)
	case !here:
		err = errs.New(errs.NotFound, "no link in %s has it", where(nsPath))
	case len(senders) == 0:
		err = errs.New(errs.Unavailable, "it is on no Ethernet link that is up in %s", where(nsPath))
	default:
		r := &repetition{senders: senders}
		if before, ok := repeating.Swap(announced{nsPath, addr}, r); ok {
			before.(*repetition).end()
		}
		err = r.send()
		go r.repeat(nsPath, addr, err)
	}
	return errs.Wrap(err, "announce address %s", addr)
}

// announced is an address in a namespace.
type announced struct {
	nsPath string
	addr   netip.Addr
}

// repeating maps each address whose announcements are still being repeated to their *repetition.
var repeating sync.Map

// endAnnouncements returns when no more announcements of the address will be sent, even if a firewall's reload removes
// its fence. One that came after the next host's would draw the clients back here.
func endAnnouncements(nsPath string, addr netip.Addr) {
	if r, ok := repeating.Load(announced{nsPath, addr}); ok {
		r.(*repetition).end()
	}
}

// repetition is the announcements of one call of Announce.
type repetition struct {
	senders []*sender

	mu    sync.Mutex // held while sending, which never waits
	ended bool
}

// repeat sends the later announcements, for about 100 ms. One that was dropped does not count. err is the result of the
// first.
func (r *repetition) repeat(nsPath string, addr netip.Addr, err error) {
	defer repeating.CompareAndDelete(announced{nsPath, addr}, r)
	defer closeAll(r.senders)
	for left, began := announcements, time.Now(); time.Since(began) < droppedFor; err = r.send() {
		pause := droppedEvery
		if !errors.Is(err, unix.ENOBUFS) { // any other failure counts: the link may have gone
			left, pause = left-1, announceEvery
		}
		if left == 0 {
			return
		}
		wait.For(pause)
		// Check explicitly, because packet sockets bypass nftables.
		if fenced, err := Fenced(context.Background(), nsPath, addr); err != nil || fenced || !addressIn(nsPath, addr) {
			return
		}
	}
}

func (r *repetition) send() (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended {
		return nil
	}
	for _, s := range r.senders {
		err = errors.Join(err, s.send())
	}
	return err
}

func (r *repetition) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
}

func addressIn(nsPath string, addr netip.Addr) (held bool) {
	err := within(nsPath, func() (err error) {
		held, err = HasAddress(addr)
		return err
	})
	return err == nil && held
}

// sender announces addresses on one link.
type sender struct {
	socket *os.File
	link   int
	mac    net.HardwareAddr
	frames [][]byte // whole Ethernet frames
	// questions go before each announcement, because any one of them or its answer can be lost.
	questions [][]byte
}

// newSender opens a socket on the link. It returns nil for a link that is down or has no MAC address, such as lo.
func newSender(h *netlink.Handle, index int, addr netip.Addr) (*sender, error) {
	link, err := h.LinkByIndex(index)
	if err != nil {
		return nil, errs.New(errs.Failed, "look at link %d: %w", index, err)
	}
	mac := link.Attrs().HardwareAddr
	if len(mac) != 6 || link.Attrs().Flags&net.FlagUp == 0 || link.Attrs().Flags&net.FlagLoopback != 0 {
		return nil, nil
	}
	// Protocol 0 receives nothing: this socket only sends.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, errs.New(errs.Failed, "open a packet socket: %w", err)
	}
	return &sender{socket: os.NewFile(uintptr(fd), "announce"), link: index, mac: mac, frames: announcement(mac, addr)}, nil
}

func announcement(mac net.HardwareAddr, addr netip.Addr) (frames [][]byte) {
	if addr.Is4() {
		return [][]byte{gratuitousARP(arpRequest, mac, addr), gratuitousARP(arpReply, mac, addr)}
	}
	return [][]byte{neighbourAdvertisement(mac, addr)}
}

// addOthers adds the addresses that the link has besides first.
func (s *sender) addOthers(h *netlink.Handle, first netip.Addr) error {
	have, err := list(func() ([]netlink.Addr, error) { return h.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return errs.New(errs.Failed, "list the addresses of link %d: %w", s.link, err)
	}
	for _, a := range have {
		if addr, ok := netip.AddrFromSlice(a.IP); ok && a.LinkIndex == s.link && addr.Unmap() != first {
			s.frames = append(s.frames, announcement(s.mac, addr.Unmap())...)
		}
	}
	return nil
}

// askAgain makes s repeat the link's open questions for neighbours, in the name of addr. A fence drops those that name its address,
// as for the first packets of a released container, and the kernel asks again only after a second.
func (s *sender) askAgain(h *netlink.Handle, addr netip.Addr) {
	open, _ := h.NeighListExecute(netlink.Ndmsg{Family: uint8(familyOf(addr)), Index: uint32(s.link), State: netlink.NUD_INCOMPLETE})
	for _, n := range open {
		if about, ok := netip.AddrFromSlice(n.IP); ok {
			s.questions = append(s.questions, question(s.mac, addr, about.Unmap()))
		}
	}
}

func (s *sender) send() error {
	_ = s.sendFrames(s.questions...) // an error only delays those neighbours
	return s.sendFrames(s.frames...)
}

func (s *sender) sendFrames(frames ...[]byte) error {
	for _, f := range frames {
		to := &unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16(f[12:14]), Ifindex: s.link, Halen: 6}
		copy(to.Addr[:], f[:6])
		if err := unix.Sendto(int(s.socket.Fd()), f, unix.MSG_DONTWAIT, to); err != nil {
			return errs.New(errs.Failed, "send on link %d: %w", s.link, err)
		}
	}
	return nil
}

func closeAll(senders []*sender) {
	for _, s := range senders {
		s.socket.Close()
	}
}
