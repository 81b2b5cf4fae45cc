package host

import (
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// behindRouter gives a host a segment of its own, with one link to its Options.Router. That link has the address
// Options.Gateway. The router forwards, and drops a packet whose source it would not route back to the same link.
func (l *Link) behindRouter() (err error) {
	o, name := l.host.Options, fmt.Sprintf("site%d", l.index)
	if l.home, err = l.segment.addBridge(name); err != nil {
		return err
	}
	router, err := netns.GetFromPid(o.Router.Pid())
	if err != nil {
		return fmt.Errorf("open the router's network: %w", err)
	}
	defer router.Close()
	attrs := netlink.LinkAttrs{Name: name + "up", MasterIndex: l.home.Index, Flags: net.FlagUp}
	if err := l.segment.net.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: RouterLink(l.host.Name), PeerNamespace: netlink.NsFd(router)}); err != nil {
		return fmt.Errorf("add the router's cable: %w", err)
	}
	own, err := netip.ParsePrefix(o.Address)
	if err != nil {
		return err
	}
	if err := startLink(router, RouterLink(l.host.Name), fmt.Sprintf("%s/%d", o.Gateway, own.Bits())); err != nil {
		return err
	}
	return onOwnThread(func() error {
		if err := netns.Set(router); err != nil {
			return err
		}
		for _, key := range []string{"ip_forward", "conf/" + RouterLink(l.host.Name) + "/rp_filter"} {
			if err := os.WriteFile("/proc/sys/net/ipv4/"+key, []byte("1"), 0); err != nil {
				return err
			}
		}
		return os.WriteFile("/proc/sys/net/ipv4/conf/all/rp_filter", []byte("0"), 0) // the machine's 2 would override the link's 1
	})
}

// RouterLink names a router's link to a host that is behind it.
func RouterLink(host string) string { return "to-" + host[:min(len(host), unix.IFNAMSIZ-4)] }

// startLink sets a link of a host up, with an address unless that is "".
func startLink(inside netns.NsHandle, name, address string) error {
	h, err := netlink.NewHandleAt(inside, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer h.Close()
	link, err := h.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find its %s: %w", name, err)
	}
	if address != "" {
		addr, err := netlink.ParseAddr(address)
		if err != nil {
			return fmt.Errorf("address %q: %w", address, err)
		}
		addr.Flags = unix.IFA_F_NODAD
		if err := h.AddrAdd(link, addr); err != nil {
			return fmt.Errorf("add address %s: %w", address, err)
		}
	}
	if err := h.LinkSetUp(link); err != nil {
		return fmt.Errorf("start its %s: %w", name, err)
	}
	return nil
}

func setGateway(inside netns.NsHandle, gateway string) error {
	h, err := netlink.NewHandleAt(inside, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer h.Close()
	if err := h.RouteAdd(&netlink.Route{Gw: net.ParseIP(gateway)}); err != nil {
		return fmt.Errorf("route through %s: %w", gateway, err)
	}
	return nil
}
