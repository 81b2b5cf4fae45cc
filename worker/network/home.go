package network

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// A macvlan cannot reach its parent link, so a workload also has a veth pair to its host: HomeLink in its namespace,
// and a kernel-numbered link in the host's. Both ends have the same MAC address, no ARP and no IP address; one route in
// each namespace leads to the other. The kernel removes the pair with the namespace.
const (
	HomeLink = "drover-host"
	hostsEnd = "drover%d"
)

// homeMAC is administered locally, and never leaves such a link.
var homeMAC = net.HardwareAddr{0x02, 'd', 'r', 'o', 'v', 'r'}

// addHome creates the veth pair, if missing, and the route from the workload to its host. Home sets the reverse route.
// It does nothing if the host lacks veth or an address of the workload's family.
func addHome(nsPath string, parent netlink.Link, address netip.Addr) error {
	there := false
	err := within(nsPath, func() (err error) { there, err = linkExists(HomeLink); return err })
	if err != nil {
		return err
	}
	host, err := addressBeside(parent, address)
	if err != nil || !host.IsValid() {
		return err
	}
	if there { // the kernel removes the route with the macvlan, which has its source address
		return connectHome(nsPath, host, address)
	}
	ns, err := openNamespace(nsPath)
	if err != nil {
		return err
	}
	defer ns.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.HardwareAddr, attrs.MTU = hostsEnd, homeMAC, parent.Attrs().MTU
	veth := &netlink.Veth{LinkAttrs: attrs, PeerName: HomeLink, PeerHardwareAddr: homeMAC, PeerNamespace: netlink.NsFd(int(ns.Fd()))}
	err = withHandle(func(h *netlink.Handle) error { return h.LinkAdd(veth) })
	if errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	if err != nil {
		return errs.New(errs.Failed, "make a link to this host: %w", err)
	}
	return connectHome(nsPath, host, address)
}

// connectHome sets both ends of the veth pair up, and adds the route from the workload to its host.
func connectHome(nsPath string, host, address netip.Addr) error {
	index := 0
	err := within(nsPath, func() error {
		return withLink(HomeLink, func(h *netlink.Handle, link netlink.Link) error {
			index = link.Attrs().ParentIndex
			if err := openHome(h, link); err != nil {
				return err
			}
			return addRoute(h, &netlink.Route{LinkIndex: link.Attrs().Index, Dst: only(host), Src: address.AsSlice(), Scope: netlink.SCOPE_LINK})
		})
	})
	if err != nil {
		return err
	}
	return withHandle(func(h *netlink.Handle) error {
		link, err := h.LinkByIndex(index)
		if err != nil {
			return errs.New(errs.Failed, "find the link to %s: %w", address, err)
		}
		return openHome(h, link)
	})
}

func openHome(h *netlink.Handle, link netlink.Link) error {
	name := link.Attrs().Name
	if err := silenceIPv6(name); err != nil {
		return err
	}
	err := errors.Join(h.LinkSetARPOff(link), h.LinkSetUp(link))
	return errs.WrapAs(errs.Failed, err, "set link %s up", name)
}

// addressBeside returns the host's own address in the network that a workload's is in: on the given link, the one in
// the same subnet first. Addresses that may move away are left out: HoldAddress makes them secondary or deprecated.
func addressBeside(link netlink.Link, address netip.Addr) (host netip.Addr, err error) {
	err = withHandle(func(h *netlink.Handle) error {
		family := netlink.FAMILY_V4
		if address.Is6() {
			family = netlink.FAMILY_V6
		}
		have, err := list(func() ([]netlink.Addr, error) { return h.AddrList(link, family) })
		if err != nil {
			return errs.New(errs.Failed, "list the addresses of %s: %w", link.Attrs().Name, err)
		}
		for _, a := range have {
			own, ok := netip.AddrFromSlice(a.IP)
			if own = own.Unmap(); !ok || own == address || own.IsLinkLocalUnicast() || isFurther(a) {
				continue
			}
			if near := a.Contains(address.AsSlice()); near || !host.IsValid() {
				host = own
				if near {
					return nil
				}
			}
		}
		return nil
	})
	return host, err
}

// addRoute adds a route, unless one to that destination exists.
func addRoute(h *netlink.Handle, way *netlink.Route) error {
	err := errs.Except(h.RouteAdd(way), unix.EEXIST)
	return errs.WrapAs(errs.Failed, err, "make a route to %s", way.Dst)
}

// only returns the prefix that contains just a.
func only(a netip.Addr) *net.IPNet { return ipNet(netip.PrefixFrom(a, a.BitLen())) }

// atHome is held while routes to workloads change.
var atHome sync.Mutex

// Home routes the host's traffic for a workload's address into its namespace, unless it is fenced. While it is, the
// host reaches the address through the network like any other. Call it after every change to the fence.
func Home(ctx context.Context, nsPath string, address netip.Prefix, link string) error {
	atHome.Lock()
	defer atHome.Unlock()
	fenced, err := Fenced(ctx, nsPath, address.Addr())
	if err != nil {
		return err
	}
	index := 0
	err = within(nsPath, func() error {
		return withLink(HomeLink, func(_ *netlink.Handle, l netlink.Link) error { index = l.Attrs().ParentIndex; return nil })
	})
	if errs.KindOf(err) == errs.NotFound { // from an earlier release, or addHome made none
		return nil
	}
	if err != nil {
		return err
	}
	way := &netlink.Route{LinkIndex: index, Dst: only(address.Addr()), Scope: netlink.SCOPE_LINK}
	if !fenced {
		parent, err := hostLink(link, address)
		if err != nil {
			return err
		}
		host, err := addressBeside(parent, address.Addr())
		if err != nil || !host.IsValid() {
			return err
		}
		way.Src = host.AsSlice()
		return withHandle(func(h *netlink.Handle) error { return addRoute(h, way) })
	}
	return withHandle(func(h *netlink.Handle) error {
		err := errs.Except(h.RouteDel(way), unix.ESRCH)
		return errs.WrapAs(errs.Failed, err, "remove the route to %s", address.Addr())
	})
}
