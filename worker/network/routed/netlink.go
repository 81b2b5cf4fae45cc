package routed

import (
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/rawnl"
)

// ours is the protocol number by which drover knows its routes and rules.
const ours = 203

func withHandle(f func(*netlink.Handle) error) error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return errs.New(errs.Failed, "open a netlink socket: %w", err)
	}
	defer h.Close()
	return f(h)
}

// setDestination tells a tunnel link the address and port of a member. The library cannot give a port.
func setDestination(index int, mac net.HardwareAddr, to netip.AddrPort) error {
	c, err := rawnl.Dial(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer c.Close()
	header := netlink.Ndmsg{Family: unix.AF_BRIDGE, Index: uint32(index), State: netlink.NUD_PERMANENT, Flags: netlink.NTF_SELF}
	return c.Do(unix.RTM_NEWNEIGH, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, rawnl.Attrs{
		rawnl.Bytes(netlink.NDA_LLADDR, mac),
		rawnl.Bytes(netlink.NDA_DST, to.Addr().AsSlice()),
		rawnl.Bytes(netlink.NDA_PORT, rawnl.BE16(to.Port())),
	}.Encode(header.Serialize()))
}

// removeRoute removes the route that has the same destination, table and priority, and the same link if it names one.
func removeRoute(h *netlink.Handle, r netlink.Route) error {
	r = netlink.Route{Dst: r.Dst, Table: r.Table, Priority: r.Priority, LinkIndex: r.LinkIndex, Protocol: ours, Scope: netlink.SCOPE_NOWHERE}
	return errs.Except(h.RouteDel(&r), unix.ESRCH, unix.ENODEV)
}

// ourRoutes lists drover's routes in all tables.
func ourRoutes(h *netlink.Handle) ([]netlink.Route, error) {
	return h.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Protocol: ours}, netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TABLE)
}

func linkAt(index int) netlink.Link {
	return &netlink.Device{Index: index}
}

func familyOf(a netip.Addr) int {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func addrOf(ip net.IP) netip.Addr {
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

func only(a netip.Addr) *net.IPNet { return ipNet(netip.PrefixFrom(a, a.BitLen())) }
