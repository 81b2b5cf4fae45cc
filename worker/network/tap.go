package network

import (
	"cmp"
	"fmt"
	"net"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// OpenTap makes a tap device whose frames arrive on the link with that index and address instead. The device goes when the
// file is closed.
//
// A raw socket would do without a device, but its packets arrive by the loopback, which firewalls trust.
func OpenTap(nsPath string, index int, mac net.HardwareAddr) (tap *os.File, err error) {
	err = Within(nsPath, func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_WRONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		tap = os.NewFile(uintptr(fd), "tap")
		request, err := unix.NewIfreq("drover.q%d")
		if err != nil {
			return err
		}
		request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
			return err
		}
		return redirectTap(request.Name(), index, mac)
	})
	if err != nil {
		tap.Close()
		return nil, fmt.Errorf("make a tap device: %w", err)
	}
	return tap, nil
}

// redirectTap sends all that a device receives to the ingress of a link. The device takes the link's MAC address, because
// the kernel decides there whether a frame is for this host.
func redirectTap(name string, to int, mac net.HardwareAddr) error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer h.Close()
	device, err := h.LinkByName(name)
	if err != nil {
		return err
	}
	index, action := device.Attrs().Index, netlink.NewMirredAction(to)
	action.MirredAction = netlink.TCA_INGRESS_REDIR
	ingress := netlink.QdiscAttrs{LinkIndex: index, Parent: netlink.HANDLE_INGRESS, Handle: netlink.MakeHandle(0xffff, 0)}
	every := netlink.FilterAttrs{LinkIndex: index, Parent: ingress.Handle, Protocol: unix.ETH_P_ALL}
	return cmp.Or(
		h.LinkSetHardwareAddr(device, mac), h.QdiscAdd(&netlink.Ingress{QdiscAttrs: ingress}),
		h.FilterAdd(&netlink.U32{FilterAttrs: every, Actions: []netlink.Action{action}}), h.LinkSetUp(device))
}
