package routed

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/conntrack"
	"drover/internal/linux/socktab"
	"drover/internal/model/routes"
	"drover/worker/internal/network"
)

// forgetFlows removes the selected entries of one address family from the connection tracker.
func forgetFlows(like netip.Addr, which func(conntrack.Flow) bool) {
	_ = conntrack.DeleteFunc(like, which) // they expire anyway
}

// forgetFlowsOf drops the translations for addresses that their workloads have given up.
func forgetFlowsOf(gone []netip.Addr) {
	for _, like := range both {
		if slices.ContainsFunc(gone, func(a netip.Addr) bool { return a.Is4() == like.Is4() }) {
			isGone := func(e nftables.SetElement) bool { return slices.Contains(gone, connectionOf(e.Key).Local.Addr()) }
			_, _ = replaceIf(relayed(like), isGone, nil) // without their translations they lead nowhere
			forgetFlows(like, func(f conntrack.Flow) bool {
				return slices.Contains(gone, f.Client.Addr()) || slices.Contains(gone, f.Inner.Addr())
			})
		}
	}
}

// forgetDatagramsTo drops the untranslated flows to ports that have just been published. A client that goes on sending
// would keep its flow, and never reach the workload.
func forgetDatagramsTo(like netip.Addr, ports []uint16) {
	if len(ports) > 0 {
		forgetFlows(like, func(f conntrack.Flow) bool {
			return f.Proto == unix.IPPROTO_UDP && slices.Contains(ports, f.Public.Port()) &&
				f.Inner.Addr() == f.Public.Addr() && f.Peer().Addr() == f.Client.Addr()
		})
	}
}

// census counts the connections that this host translates for workloads on other hosts, by the workloads' addresses.
type census struct {
	of   map[netip.Addr]*routes.Transit
	list bool
}

// count counts a flow, and reports whether it is an open connection that the host translates for one of the workloads.
func (c census) count(f conntrack.Flow) bool {
	if f.Proto != unix.IPPROTO_TCP || f.State < nl.TCP_CONNTRACK_ESTABLISHED || f.State > nl.TCP_CONNTRACK_CLOSE_WAIT {
		return false
	}
	out, back, passes := routes.Connection{Local: f.Client, Peer: f.Public}, routes.Connection{Local: f.Inner, Peer: f.Peer()}, false
	if p := c.of[back.Local.Addr()]; p != nil && back.Local.Addr() != out.Peer.Addr() {
		if p.Incoming[out.Peer.Port()]++; c.list {
			p.Connections = append(p.Connections, back)
		}
		passes = true
	}
	if p := c.of[out.Local.Addr()]; p != nil && back.Peer.Addr() != out.Local.Addr() {
		if p.Outgoing++; c.list {
			p.Connections = append(p.Connections, out)
		}
		passes = true
	}
	return passes
}

// Transit returns the traffic that this host forwards for workloads on other hosts, sorted by workload. With list, the
// result names each connection. With forget, their conntrack entries are deleted, so that they are no longer
// translated.
func (r *Router) Transit(list, forget bool) ([]routes.Transit, error) {
	r.mu.Lock()
	c, families := census{map[netip.Addr]*routes.Transit{}, list}, familiesOf(r.view.Networks)
	for name, route := range r.view.Routes {
		if route.Owner != r.cfg.Host {
			c.of[route.Address] = &routes.Transit{Workload: name, Incoming: map[uint16]int{}}
		}
	}
	r.mu.Unlock()
	for _, like := range families {
		if err := conntrack.DeleteFunc(like, func(f conntrack.Flow) bool { return c.count(f) && forget }); err != nil {
			return nil, errs.New(errs.Failed, "list the tracked connections: %w", err)
		}
		entered, _ := elementsOf(entering(like)) // without the table, nothing is forwarded
		for _, e := range entered {
			if p := c.of[addrOf(e.Key)]; p != nil {
				p.Enters = true
			}
		}
	}
	var all []routes.Transit
	for p := range maps.Values(c.of) {
		if p.Count() > 0 || p.Enters {
			all = append(all, *p)
		}
	}
	slices.SortFunc(all, func(a, b routes.Transit) int { return strings.Compare(a.Workload, b.Workload) })
	return all, nil
}

// socketsOf returns a workload's address, and the namespace that has its sockets, or "" for the host's.
func (r *Router) socketsOf(workload string) (addr netip.Addr, netns string) {
	r.mu.Lock()
	addr = r.view.Routes[workload].Address
	r.mu.Unlock()
	netns = r.cfg.NetNS(workload)
	_ = withHandle(func(h *netlink.Handle) error { netns = r.netNSOf(r.placeOf(h, addr), workload); return nil })
	return addr, netns
}

// Connected reports whether a workload that runs here has a socket with the peer of one of the connections. One that
// this host translates further, as for a container, counts while it is tracked, because its socket is elsewhere.
func (r *Router) Connected(workload string, connections []routes.Connection) (has bool, err error) {
	peers := map[netip.AddrPort]bool{}
	for _, c := range connections {
		peers[c.Peer] = true
	}
	addr, netns := r.socketsOf(workload)
	err = conntrack.DeleteFunc(addr, func(f conntrack.Flow) bool {
		has = has || peers[f.Client] && f.Inner.Addr() != addr || peers[f.Public] && f.Client.Addr() != addr
		return false
	})
	if has || err != nil {
		return has, errs.Wrap(err, "list the tracked connections")
	}
	err = network.Within(netns, func() error {
		all, err := socktab.ListTCP(socktab.Connected)
		has = slices.ContainsFunc(all, func(s socktab.TCP) bool { return peers[s.Remote] })
		return err
	})
	return has, errs.Wrap(err, "list the connections of service %s", workload)
}

// Reset resets connections of a workload that runs here. Its program gets an error, and the peer a reset.
func (r *Router) Reset(workload string, connections []routes.Connection) error {
	addr, netns := r.socketsOf(workload)
	named := map[routes.Connection]bool{}
	for _, c := range connections {
		named[c] = netns != "" || c.Local.Addr() == addr // the host's other connections are not the workload's
	}
	err := network.Within(netns, func() error {
		all, err := socktab.ListTCP(socktab.Connected)
		if err != nil {
			return err
		}
		return socktab.DestroyTCP(slices.DeleteFunc(all, func(s socktab.TCP) bool { return !named[routes.Connection{Local: s.Local, Peer: s.Remote}] }))
	})
	if errs.KindOf(err) == errs.NotFound { // its connections have ended with it
		return nil
	}
	return errs.WrapAs(errs.Failed, err, "reset connections of service %s", workload)
}
