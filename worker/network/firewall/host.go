package firewall

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/worker/network/routed"
)

// Host is the firewall of a host, with its links and routes, as they were when it was read.
type Host struct {
	chains   []*chain // base chains in the order of their priorities; none if no rule or policy could stop a packet
	rewrites []*rule  // the rules that translate destinations, except those of container managers
	links    []*link
	routes   []route // the most specific first; read only if there are chains
	networks []routes.Network
}

type link struct {
	name         string
	index, group uint32
	hardware     uint16 // an ARPHRD_* constant
	mac          net.HardwareAddr
	isBridge     bool
	// isInner says that only this host's own containers, machines and services are behind it.
	isInner   bool
	lower     []string // the links that its packets pass first
	addresses []netip.Prefix
}

// anyPort stands for the port by which a frame enters a bridge.
var anyPort = &link{}

type route struct {
	to netip.Prefix
	by *link
}

// Read reads the firewall of the calling thread's network namespace. networks are the cluster's.
func Read(networks []routes.Network) (*Host, error) {
	h := &Host{networks: networks}
	all, err := readNFTables()
	legacy, failed := readLegacy()
	if err = errors.Join(err, failed); err == nil {
		h.keep(append(all, legacy...))
		err = h.readNetwork()
	}
	return h, errs.WrapAs(errs.Failed, err, "read the host's firewall")
}

func (h *Host) keep(all []*chain) {
	for _, c := range all {
		if c.hook != noHook && (len(c.rules) > 0 || c.drops) {
			h.chains = append(h.chains, c)
		}
		for _, r := range c.rules {
			if r.translates.Port() != 0 && !isManagers(c) && (c.hook == noHook || c.hook == unix.NF_INET_PRE_ROUTING) {
				h.rewrites = append(h.rewrites, r)
			}
		}
	}
	slices.SortStableFunc(h.chains, func(a, b *chain) int { return cmp.Compare(a.priority, b.priority) })
}

// HasRules reports whether the host has any rule besides drover's.
func (h *Host) HasRules() bool { return len(h.chains) > 0 }

func (h *Host) readNetwork() error {
	nl, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer nl.Close()
	links, err := whole(nl.LinkList)
	if err != nil {
		return err
	}
	byIndex := map[int]*link{}
	for _, l := range links {
		if l.Attrs().Flags&net.FlagLoopback == 0 {
			byIndex[l.Attrs().Index] = linkOf(l, links)
			h.links = append(h.links, byIndex[l.Attrs().Index])
		}
	}
	addresses, err := whole(func() ([]netlink.Addr, error) { return nl.AddrList(nil, netlink.FAMILY_ALL) })
	for _, a := range addresses {
		if l := byIndex[a.LinkIndex]; l != nil {
			l.addresses = append(l.addresses, prefixOf(a.IPNet))
		}
	}
	if err != nil || !h.HasRules() {
		return err
	}
	all, err := whole(func() ([]netlink.Route, error) {
		return nl.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	h.keepRoutes(all, byIndex)
	return err
}

// whole repeats a listing that a change has interrupted.
func whole[T any](list func() ([]T, error)) (all []T, err error) {
	const tries = 10
	for range tries {
		if all, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return all, err
}

func prefixOf(n *net.IPNet) netip.Prefix {
	addr, _ := netip.AddrFromSlice(n.IP)
	ones, size := n.Mask.Size()
	if size == 32 {
		addr = addr.Unmap()
	}
	return netip.PrefixFrom(addr, ones)
}

func linkOf(of netlink.Link, all []netlink.Link) *link {
	a := of.Attrs()
	l := &link{name: a.Name, index: uint32(a.Index), group: a.Group, mac: a.HardwareAddr, hardware: unix.ARPHRD_NONE, isBridge: of.Type() == "bridge"}
	if a.EncapType == "ether" {
		l.hardware = unix.ARPHRD_ETHER
	}
	l.isInner = l.isBridge || strings.HasPrefix(a.Name, "drover") && a.Name != routed.TunnelLink
	for _, other := range all {
		isPort := other.Attrs().MasterIndex == a.Index
		if isPort || other.Attrs().Index == a.ParentIndex && of.Type() != "veth" {
			l.lower = append(l.lower, other.Attrs().Name)
		}
		if isPort && other.Type() != "veth" && other.Type() != "tuntap" {
			l.isInner = false
		}
	}
	return l
}

// keepRoutes takes the routes of all tables, since tunnels often have their own, but only the main table's default routes.
func (h *Host) keepRoutes(all []netlink.Route, byIndex map[int]*link) {
	for _, n := range h.networks {
		h.routes = append(h.routes, route{n.Range, h.linkNamed(routed.TunnelLink)}, route{routes.HostRange(n.Range.Addr()), h.linkNamed(routed.TunnelLink)})
	}
	slices.SortStableFunc(all, func(a, b netlink.Route) int { return cmp.Compare(a.Priority, b.Priority) })
	for _, r := range all {
		if len(r.MultiPath) > 0 {
			r.LinkIndex = r.MultiPath[0].LinkIndex
		}
		l := byIndex[r.LinkIndex]
		if l == nil || r.Dst == nil || r.Type != unix.RTN_UNICAST || strings.HasPrefix(l.name, "drover-") {
			continue
		}
		to := prefixOf(r.Dst)
		if !to.IsValid() || to.Addr().Is6() && to.Addr().IsLinkLocalUnicast() || to.Bits() == 0 && r.Table != unix.RT_TABLE_MAIN {
			continue
		}
		h.routes = append(h.routes, route{to, l})
		l.isInner = l.isInner && to.Bits() > 0
	}
	slices.SortStableFunc(h.routes, func(a, b route) int { return cmp.Compare(b.to.Bits(), a.to.Bits()) })
}

// linkNamed returns a link, or one like it if the host has none yet.
func (h *Host) linkNamed(name string) *link {
	if i := slices.IndexFunc(h.links, func(l *link) bool { return l.name == name }); i >= 0 {
		return h.links[i]
	}
	return &link{name: name, index: ^uint32(0), hardware: unix.ARPHRD_ETHER}
}

// linkTo returns the link by which the host reaches an address, or nil.
func (h *Host) linkTo(a netip.Addr) *link {
	if i := slices.IndexFunc(h.routes, func(r route) bool { return r.to.Contains(a) }); i >= 0 {
		return h.routes[i].by
	}
	return nil
}

// way is a link with the clients that arrive by it. The host has routes to those in routed.
type way struct {
	*link
	clients, routed Clients
}

// ways divides all clients of an IP version among the links. Those without a route belong to the first way.
func (h *Host) ways(v6 bool) []way {
	all, left := []way{{link: h.mainLink(v6)}}, everybody(v6)
	for rest := h.routes; len(rest) > 0; {
		var prefixes []netip.Prefix
		first := rest[0]
		for ; len(rest) > 0 && rest[0].by == first.by && rest[0].to.Bits() == first.to.Bits(); rest = rest[1:] {
			prefixes = append(prefixes, rest[0].to)
		}
		clients := left.Within(clientsIn(prefixes...))
		if len(clients) == 0 {
			continue
		}
		i := slices.IndexFunc(all, func(w way) bool { return w.name == first.by.name })
		if i < 0 {
			i, all = len(all), append(all, way{link: first.by})
		}
		all[i].routed, left = all[i].routed.Union(clients), left.Minus(clients)
		all[i].clients = all[i].routed
	}
	all[0].clients = all[0].clients.Union(left)
	return all
}

// mainLink returns the link of a default route, or else the first with an address that other machines can reach.
func (h *Host) mainLink(v6 bool) *link {
	for _, version := range []bool{v6, !v6} {
		for _, r := range h.routes {
			if r.to.Bits() == 0 && r.to.Addr().Is6() == version {
				return r.by
			}
		}
		for _, l := range h.links {
			if !l.isInner && l.name != routed.TunnelLink && len(l.global(version)) > 0 {
				return l
			}
		}
	}
	return h.linkNamed("eth0")
}

// global returns a link's addresses of one IP version, without link-local ones.
func (l *link) global(v6 bool) (all []netip.Addr) {
	for _, p := range l.addresses {
		if p.Addr().Is6() == v6 && p.Addr().IsGlobalUnicast() {
			all = append(all, p.Addr())
		}
	}
	return all
}

// among returns the first of some devices that a link's packets pass, or "". Their names may end in "*".
func (l *link) among(devices []string) string {
	for _, name := range append(slices.Clone(l.lower), l.name) {
		for _, device := range devices {
			if matches, _ := path.Match(device, name); matches {
				return name
			}
		}
	}
	return ""
}

// inner returns the addresses of this host's own containers and machines.
func (h *Host) inner(v6 bool) (all Clients) {
	for _, w := range h.ways(v6) {
		if w.isInner {
			all = all.Union(w.routed)
		}
	}
	return all
}

// own returns the host's addresses.
func (h *Host) own() Clients {
	var all []netip.Addr
	for _, l := range h.links {
		for _, p := range l.addresses {
			all = append(all, p.Addr())
		}
	}
	return clientsAt(all...)
}

// tunnelled returns the clients that arrive through the tunnel of the cluster's networks.
func (h *Host) tunnelled() (all Clients) {
	for _, n := range h.networks {
		all = all.Union(clientsIn(n.Range, routes.HostRange(n.Range.Addr())))
	}
	return all
}
