package routed

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/worker/host"
	"drover/worker/network"
)

// CheckRange fails if this host uses a part of a new network's range. A network that the host routes already passes, so
// that a cluster which takes over can add it as it was.
func (r *Router) CheckRange(n routes.Network) error {
	r.mu.Lock()
	known := slices.ContainsFunc(r.view.Networks, func(have routes.Network) bool { return have.Range == n.Range })
	r.mu.Unlock()
	if known {
		return nil
	}
	host, err := network.ReadState(n.Range)
	if err != nil {
		return err
	}
	if use := useOf(host, n); use != "" {
		return errs.New(errs.Conflict, "%s overlaps %s of host %s", n.Range, use, r.cfg.Host).WithNext("choose a range that no machine uses")
	}
	return nil
}

// overlaps returns a problem for each network whose range the host uses.
func overlaps(host *network.State, networks []routes.Network) (all []reason.Reason) {
	for _, n := range networks {
		if use := useOf(host, n); use != "" {
			all = append(all, reason.New(reason.NetworkOverlaps, "%s overlaps %s, the range of network %s, so packets go astray", use, n.Range, n.Name).
				WithCommand("change or remove that on the host; or put the services into another network, and then: drover rm network/%s", n.Name))
		}
	}
	return all
}

// useOf names the first address or route of the host that conflicts with a network, or returns "".
//
// A route to a wider range, such as a default route, says nothing about what is in use. An announced range may be a part
// of the hosts' subnet, and the network outside has routes into it through gateways.
func useOf(host *network.State, n routes.Network) string {
	foreign := func(index int) bool { return !strings.HasPrefix(host.NameOf(index), "drover") }
	inside := func(p netip.Prefix) bool { return p.Bits() >= n.Range.Bits() && n.Range.Contains(p.Addr()) }
	private := n.Announce == routes.Private
	var addresses, ways []string
	for all := range maps.Values(host.Addresses) {
		for _, a := range all {
			if p := network.PrefixOf(a.IPNet); (n.Range.Contains(p.Addr()) || private && p.Overlaps(n.Range)) && foreign(a.LinkIndex) {
				addresses = append(addresses, fmt.Sprintf("the address %s on link %s", p, host.NameOf(a.LinkIndex)))
			}
		}
	}
	for to, all := range host.Routes {
		for _, route := range all {
			onLink := route.Type == unix.RTN_UNICAST && route.Gw == nil && route.Via == nil && len(route.MultiPath) == 0
			if inside(to) && (private || onLink) && route.Protocol != ours && route.Table != unix.RT_TABLE_LOCAL && foreign(route.LinkIndex) {
				ways = append(ways, "the route to "+to.String())
			}
		}
	}
	slices.Sort(addresses)
	slices.Sort(ways)
	return cmp.Or(append(addresses, ways...)...)
}

// doubles returns a problem for each workload of this host that has lost its address or a port to another. Only the
// record of an earlier release can give two workloads the same.
func (c comparison) doubles() (all []reason.Reason) {
	type hostPort struct {
		port     uint16
		udp, is4 bool
	}
	holders, publishers := c.holdersLocked(), map[hostPort]string{}
	for _, name := range slices.Sorted(maps.Keys(c.view.Routes)) {
		route := c.view.Routes[name]
		if first := holders[route.Address]; first != name && route.Owner == c.cfg.Host {
			all = append(all, host.Unrepaired("the route to "+name, errs.New(errs.Conflict, "service %s has its address %s too", first, route.Address).
				WithNext("give one of them a free address: drover update %s --address ADDRESS", name)))
		}
		for _, p := range route.Publish {
			at := hostPort{p.Host, p.UDP, route.Address.Is4()}
			if publishers[at] = cmp.Or(publishers[at], name); publishers[at] != name && route.Owner == c.cfg.Host {
				all = append(all, host.Unrepaired("a published port of "+name, errs.New(errs.Conflict, "service %s publishes port %d too", publishers[at], p.Host).
					WithNext("close it for one of them: drover update %s --unpublish %s", name, workload.Port{Host: p.Host, Inside: p.Host, UDP: p.UDP})))
			}
		}
	}
	return all
}
