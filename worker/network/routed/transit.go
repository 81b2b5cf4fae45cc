package routed

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/conntrack"
	"drover/internal/model/routes"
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
