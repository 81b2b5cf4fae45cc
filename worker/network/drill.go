package network

import (
	"errors"
	"net/netip"
	"os"
	"strconv"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// The functions of this file join the isolated namespaces of one drill. No packet leaves them.

// Alias gives the namespace nsPath a second path, which Delete removes like the first.
func Alias(nsPath, second string) error {
	err := os.WriteFile(second, nil, 0o600)
	if err == nil {
		err = unix.Mount(nsPath, second, "", unix.MS_BIND, "")
	}
	return errs.WrapAs(errs.Failed, err, "share network namespace %s", nsPath)
}

// AddLocal gives a namespace one more address, on its loopback link.
func AddLocal(nsPath string, addr netip.Addr) error {
	return within(nsPath, func() error {
		return withLink("lo", func(h *netlink.Handle, lo netlink.Link) error {
			return addAddress(h, lo, &netlink.Addr{IPNet: ipNet(netip.PrefixFrom(addr, addr.BitLen())), Flags: unix.IFA_F_NODAD})
		})
	})
}

// LinkToHub connects the namespace nsPath, which has the address own, to the namespace hub, and routes the addresses in
// others through that. Each link of a hub needs another number.
func LinkToHub(nsPath, hub string, number int, own netip.Addr, others []netip.Addr) error {
	far, err := openNamespace(hub)
	if err != nil {
		return err
	}
	defer far.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.HardwareAddr = "drover-set"+strconv.Itoa(number), homeMAC
	err = within(nsPath, func() error {
		return errors.Join(withHandle(func(h *netlink.Handle) error {
			return h.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: attrs.Name + "h", PeerHardwareAddr: homeMAC, PeerNamespace: netlink.NsFd(int(far.Fd()))})
		}), routeOver(attrs.Name, others...))
	})
	if err == nil {
		forwarding := "/proc/sys/net/ipv4/ip_forward"
		if own.Is6() {
			forwarding = "/proc/sys/net/ipv6/conf/all/forwarding"
		}
		err = within(hub, func() error {
			return errors.Join(routeOver(attrs.Name+"h", own), os.WriteFile(forwarding, []byte("1"), 0))
		})
	}
	return errs.WrapAs(errs.Failed, err, "connect the networks of a drill")
}

// routeOver sets up one end of a veth whose ends have the same MAC address, and routes addresses through it.
func routeOver(name string, to ...netip.Addr) error {
	return withLink(name, func(h *netlink.Handle, link netlink.Link) error {
		err := openHome(h, link)
		for _, addr := range to {
			err = errors.Join(err, h.RouteReplace(&netlink.Route{
				LinkIndex: link.Attrs().Index, Dst: ipNet(netip.PrefixFrom(addr, addr.BitLen())), Scope: netlink.SCOPE_LINK,
			}))
		}
		return err
	})
}
