package network

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// eth0 is the one link, besides lo, of a namespace that Create made.
const eth0 = "eth0"

// fresh is eth0's initial name. Kernels before 6.15 refuse a name that the host uses, even for a link in another
// namespace.
const fresh = "drover-fresh"

// Nowhere as a link name gives an isolated network, which no packet leaves. No real link can have this name.
const Nowhere = workload.Nowhere

// farEnd is the other end of a link to nowhere.
const farEnd = "drover-far"

// Config describes a workload's own network.
type Config struct {
	Address netip.Prefix // the workload's address with its subnet
	Gateway netip.Addr   // of the default route; the zero Addr means none
	Link    string       // the host's link to be on; "" is the one with an address in the same subnet
	// Veth, if it is set, makes eth0 a veth with that MTU, and names its other end. The caller sets that end up: it is in
	// the host's network, which is the gateway.
	Veth string
	MTU  int
	// Fenced fences the address before it is configured, so that no other host ever sees it. False does not remove an
	// existing fence; only Unfence does.
	Fenced bool
}

// Create creates the network namespace nsPath with lo and eth0 up and the address set. A repeated call completes what
// is missing, or fails with errs.Conflict if the address differs. After an error a new namespace is removed.
func Create(ctx context.Context, nsPath string, cfg Config) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if nsPath == "" {
		return errs.New(errs.Invalid, "a network namespace needs a path to be bound to")
	}
	var parent netlink.Link
	var err error
	if cfg.Link != Nowhere && cfg.Veth == "" {
		if parent, err = hostLink(cfg.Link, cfg.Address); err != nil {
			return err
		}
	}
	_, err = Inode(nsPath)
	existed := err == nil
	if !existed {
		if err := makeNamespace(nsPath); err != nil {
			return err
		}
	}
	if err := furnish(ctx, nsPath, parent, cfg); err != nil {
		if !existed {
			_ = Delete(context.WithoutCancel(ctx), nsPath)
		}
		return errs.New(errs.KindOf(err), "set up network namespace %s: %w", nsPath, err)
	}
	return nil
}

// furnish configures a namespace from any partial state. A requested fence is created before the address.
func furnish(ctx context.Context, nsPath string, parent netlink.Link, cfg Config) error {
	var there bool
	err := within(nsPath, func() (err error) {
		if there, err = linkExists(eth0); err == nil && !there {
			there, err = linkExists(fresh)
		}
		return err
	})
	if err != nil {
		return err
	}
	if cfg.Fenced {
		if err := Fence(ctx, nsPath, cfg.Address.Addr()); err != nil {
			return err
		}
	}
	if !there {
		if err := addLink(nsPath, parent, cfg); err != nil {
			return err
		}
	}
	err = within(nsPath, func() error {
		if err := linkUp("lo"); err != nil {
			return err
		}
		if err := nameEth0(); err != nil {
			return err
		}
		if err := silenceIPv6(eth0); err != nil {
			return err
		}
		if err := setAddress(eth0, cfg.Address); err != nil {
			return err
		}
		if cfg.Veth != "" {
			return routeToHost(cfg.Address.Addr())
		}
		if err := linkUp(eth0); err != nil {
			return err
		}
		return setGateway(cfg.Address, cfg.Gateway)
	})
	if err != nil || parent == nil {
		return err
	}
	return addHome(nsPath, parent, cfg.Address.Addr())
}

// addLink creates the future eth0 directly in the namespace, so that the host's udev rules cannot rename it or change
// its MAC address. Without a parent or a veth it is unconnected.
func addLink(nsPath string, parent netlink.Link, cfg Config) error {
	ns, err := openNamespace(nsPath)
	if err != nil {
		return err
	}
	defer ns.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = fresh
	attrs.Namespace = netlink.NsFd(int(ns.Fd()))
	return withHandle(func(h *netlink.Handle) error {
		if cfg.Veth != "" {
			outer := netlink.NewLinkAttrs()
			outer.Name, outer.HardwareAddr, outer.MTU = cfg.Veth, homeMAC, cfg.MTU
			err := h.LinkAdd(&netlink.Veth{LinkAttrs: outer, PeerName: fresh, PeerHardwareAddr: homeMAC, PeerNamespace: attrs.Namespace})
			return errs.WrapAs(errs.Failed, err, "make link %s", cfg.Veth)
		}
		if parent == nil {
			// Its other end is in the same namespace and stays down: there is no carrier. Not every kernel has dummy links.
			if err := h.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: farEnd, PeerNamespace: attrs.Namespace}); err != nil {
				return errs.New(errs.Failed, "make a link to nowhere: %w", err).WithNext("the kernel needs CONFIG_VETH")
			}
			return nil
		}
		attrs.ParentIndex = parent.Attrs().Index
		if err := h.LinkAdd(&netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE}); err != nil {
			return errs.New(errs.Failed, "make a macvlan on %s: %w", parent.Attrs().Name, err).
				WithNext("the kernel needs CONFIG_MACVLAN, and %s must be an Ethernet link", parent.Attrs().Name)
		}
		return nil
	})
}

// nameEth0 gives a fresh link its name; one that has it is left as it is.
func nameEth0() error {
	err := withLink(fresh, func(h *netlink.Handle, link netlink.Link) error {
		err := h.LinkSetName(link, eth0)
		return errs.WrapAs(errs.Failed, err, "name link %s %s", fresh, eth0)
	})
	if errs.KindOf(err) == errs.NotFound {
		return nil
	}
	return err
}

// silenceIPv6 turns off autoconfiguration, router solicitation and duplicate address detection, which would reveal the
// address. It does nothing without IPv6.
func silenceIPv6(link string) error {
	dir := filepath.Join("/proc/sys/net/ipv6/conf", link)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	const addrGenNone = "1"
	for key, value := range map[string]string{
		"addr_gen_mode": addrGenNone, "autoconf": "0", "accept_ra": "0", "accept_dad": "0", "router_solicitations": "0",
	} {
		if err := os.WriteFile(filepath.Join(dir, key), []byte(value), 0); err != nil {
			return errs.New(errs.Failed, "turn off IPv6 autoconfiguration of %s: %w", link, err)
		}
	}
	return nil
}

// setAddress gives the link its one address.
func setAddress(name string, address netip.Prefix) error {
	return withLink(name, func(h *netlink.Handle, link netlink.Link) error {
		have, err := globalAddresses(h, link)
		if err != nil {
			return err
		}
		if len(have) > 0 && have[0] == address {
			return nil
		}
		if len(have) > 0 {
			return errs.New(errs.Conflict, "%s already has address %s, not %s", name, have[0], address).
				WithNext("remove the service that has this namespace first")
		}
		return addAddress(h, link, &netlink.Addr{IPNet: ipNet(address), Flags: unix.IFA_F_NODAD})
	})
}

// setGateway makes the default route. A gateway outside the subnet is taken to be on the link, as for a /32.
func setGateway(address netip.Prefix, gateway netip.Addr) error {
	if !gateway.IsValid() {
		return nil
	}
	return withLink(eth0, func(h *netlink.Handle, link netlink.Link) error {
		route := &netlink.Route{LinkIndex: link.Attrs().Index, Gw: gateway.AsSlice(), Dst: everywhere(address.Addr())}
		if !address.Contains(gateway) {
			route.Flags = int(netlink.FLAG_ONLINK)
		}
		err := h.RouteReplace(route)
		return errs.WrapAs(errs.Failed, err, "set the default route to %s", gateway)
	})
}

// routeToHost sends everything out of eth0. Both ends of its veth have the same MAC address, so it needs no ARP.
func routeToHost(own netip.Addr) error {
	return withLink(eth0, func(h *netlink.Handle, link netlink.Link) error {
		if err := openHome(h, link); err != nil {
			return err
		}
		err := h.RouteReplace(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: everywhere(own), Scope: netlink.SCOPE_LINK})
		return errs.WrapAs(errs.Failed, err, "set the default route")
	})
}

// VethMAC returns the MAC address of both ends of a veth between a workload and its host.
func VethMAC() net.HardwareAddr { return slices.Clone(homeMAC) }

func everywhere(family netip.Addr) *net.IPNet {
	bits := family.BitLen()
	return &net.IPNet{IP: make(net.IP, bits/8), Mask: net.CIDRMask(0, bits)}
}
