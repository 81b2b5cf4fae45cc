package wireguard

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/tun"

	"drover/worker/network"
)

// Path is the device from which links are made.
const Path = "/dev/net/tun"

// The size of struct virtio_net_hdr_v1_hash_tunnel, which precedes each frame, and the offsets of its fields.
const (
	virtioSize = 24

	virtioFlags, virtioType, virtioHeaders, virtioEach, virtioSumFrom, virtioSumAt, virtioUDP, virtioInner = 0, 1, 2, 4, 6, 8, 20, 22

	// framing is what precedes a packet. The kernel takes large packets of tunnels only with an Ethernet header.
	framing = virtioSize + ethernetSize
)

// TUN_F_UDP_TUNNEL_GSO with TUN_F_UDP_TUNNEL_GSO_CSUM, and VIRTIO_NET_HDR_GSO_UDP_TUNNEL_IPV4.
const offloadTunnels, inTunnel = 0x80 | 0x100, 0x20

// queueLength is how many packets wait for the reader. Without offloads, one write of a TCP socket makes some fifty.
const queueLength = 5000

var (
	le  = binary.LittleEndian
	mac = net.HardwareAddr{0x02, 'd', 'r', 'v', 'w', 'g'}
)

// createTap makes a link in the caller's network namespace. It lasts until the file is closed everywhere.
func createTap(name string) (*os.File, error) {
	fd, err := unix.Open(Path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", Path, err)
	}
	file := os.NewFile(uintptr(fd), Path)
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if link := (&netlink.Device{Name: name}); err == nil {
		err = errors.Join(unix.IoctlSetPointerInt(fd, unix.TUNSETVNETHDRSZ, virtioSize),
			netlink.LinkSetHardwareAddr(link, mac), netlink.LinkSetARPOff(link), netlink.LinkSetTxQLen(link, queueLength))
	}
	if err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// tapDevice implements tun.Device for a link that createTap has made.
type tapDevice struct {
	file     *os.File
	raw      syscall.RawConn
	mtu      int
	offloads bool
	events   chan tun.Event

	// Only Read uses these.
	frame      [framing + maxPacket]byte
	large      segment // in frame, while parts of it are left
	next, each int

	writing sync.Mutex
	head    [framing + maxHeaders]byte
	parts   []segment
	vector  [][]byte
}

// openTap takes over the descriptor of a link.
func openTap(fd, mtu int) (*tapDevice, error) {
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, err
	}
	d := &tapDevice{file: os.NewFile(uintptr(fd), Path), mtu: mtu, events: make(chan tun.Event)}
	d.offloads = unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4|unix.TUN_F_TSO6|offloadTunnels) == nil
	var err error
	d.raw, err = d.file.SyscallConn()
	return d, err
}

// Read implements tun.Device. It waits for one packet, and returns all that are there.
func (d *tapDevice) Read(bufs [][]byte, sizes []int, offset int) (count int, err error) {
	waitErr := d.raw.Read(func(fd uintptr) (done bool) {
		for count < len(bufs) && err == nil {
			sizes[count], err = d.readOne(int(fd), bufs[count][offset:])
			if sizes[count] > 0 {
				count++
			}
		}
		if errors.Is(err, unix.EAGAIN) {
			err = nil
		}
		return count > 0 || err != nil
	})
	return count, errors.Join(err, waitErr)
}

// readOne returns the size of the next packet, or 0 if the link had something else.
func (d *tapDevice) readOne(fd int, to []byte) (int, error) {
	if d.large.b != nil {
		size, isLast := d.large.split(to, d.next, d.each)
		d.next++
		if isLast {
			d.large = segment{}
		}
		return size, nil
	}
	n, err := unix.Read(fd, d.frame[:])
	if err != nil || n <= framing {
		return 0, err
	}
	virtio, packet := d.frame[:virtioSize], d.frame[framing:n]
	sumFrom := int(le.Uint16(virtio[virtioSumFrom:])) - ethernetSize
	if virtio[virtioType] != unix.VIRTIO_NET_HDR_GSO_NONE {
		d.next, d.each = 0, int(le.Uint16(virtio[virtioEach:]))
		if large, ok := segmentAt(packet, sumFrom); ok && d.each > 0 && virtio[virtioType]&inTunnel != 0 {
			d.large = large
		}
		return 0, nil
	}
	if virtio[virtioFlags]&unix.VIRTIO_NET_HDR_F_NEEDS_CSUM != 0 {
		sumAt := sumFrom + int(le.Uint16(virtio[virtioSumAt:]))
		if sumFrom < 0 || sumAt+2 > len(packet) {
			return 0, nil
		}
		be.PutUint16(packet[sumAt:], cmp.Or(^network.AddToChecksum(0, packet[sumFrom:]), 0xffff)) // to UDP, 0 means none
	}
	return copy(to, packet), nil
}

// Write implements tun.Device. A packet that the kernel refuses is lost.
func (d *tapDevice) Write(bufs [][]byte, offset int) (written int, err error) {
	d.writing.Lock()
	defer d.writing.Unlock()
	controlErr := d.raw.Control(func(fd uintptr) {
		for written < len(bufs) {
			count := d.gather(bufs[written:], offset)
			if _, refused := unix.Writev(int(fd), d.vector); refused != nil {
				err = refused
			}
			written += count
		}
	})
	return written, errors.Join(err, controlErr)
}

// gather fills vector with one frame for the first packets, and returns how many that has.
func (d *tapDevice) gather(packets [][]byte, offset int) int {
	head := d.head[:]
	clear(head[:framing])
	copy(head[virtioSize:], mac)
	be.PutUint16(head[framing-2:], unix.ETH_P_IP)
	d.parts = d.parts[:0]
	if d.offloads && len(packets) > 1 {
		d.parts = run(d.parts, packets, offset)
	}
	if len(d.parts) < 2 {
		d.vector = append(d.vector[:0], head[:framing], packets[0][offset:])
		return 1
	}

	whole := join(head[framing:], d.parts)
	head[virtioFlags] = unix.VIRTIO_NET_HDR_F_NEEDS_CSUM
	head[virtioType] = inTunnel | unix.VIRTIO_NET_HDR_GSO_TCPV4
	if whole.is6() {
		head[virtioType] = inTunnel | unix.VIRTIO_NET_HDR_GSO_TCPV6
	}
	le.PutUint16(head[virtioHeaders:], uint16(ethernetSize+whole.dataAt))
	le.PutUint16(head[virtioEach:], uint16(len(d.parts[0].data())))
	le.PutUint16(head[virtioSumFrom:], uint16(ethernetSize+whole.tcpAt))
	le.PutUint16(head[virtioSumAt:], tcpChecksum)
	le.PutUint16(head[virtioUDP:], ethernetSize+udpAt)
	le.PutUint16(head[virtioInner:], ethernetSize+innerAt)
	d.vector = append(d.vector[:0], head[:framing+whole.dataAt])
	for _, p := range d.parts {
		d.vector = append(d.vector, p.data())
	}
	return len(d.parts)
}

// File implements tun.Device.
func (d *tapDevice) File() *os.File { return d.file }

// MTU implements tun.Device.
func (d *tapDevice) MTU() (int, error) { return d.mtu, nil }

// Name implements tun.Device. The library does not ask.
func (d *tapDevice) Name() (string, error) { return "", errors.ErrUnsupported }

// Events implements tun.Device. There are none.
func (d *tapDevice) Events() <-chan tun.Event { return d.events }

// BatchSize implements tun.Device.
func (d *tapDevice) BatchSize() int { return conn.IdealBatchSize }

// Close implements tun.Device.
func (d *tapDevice) Close() error {
	close(d.events)
	return d.file.Close()
}
