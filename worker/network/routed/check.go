package routed

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
	"drover/internal/model/routes"
	"drover/worker/network"
)

// missing names something that the view needs and the kernel lacks, or returns "". It also reports overlaps. It reads the
// kernel without the lock, so that it holds up no move. A move may change something meanwhile, so only what two readings
// lack counts.
func (r *Router) missing() (string, error) {
	first, err := r.compare()
	if err != nil || len(first) == 0 {
		return "", err
	}
	second, err := r.compare()
	for _, what := range slices.Sorted(maps.Keys(second)) {
		if first[what] {
			return what, nil
		}
	}
	r.unsure = true
	return "", err
}

// compare returns all that the kernel lacks.
func (r *Router) compare() (map[string]bool, error) {
	r.mu.Lock()
	c := comparison{Router: &Router{cfg: r.cfg, policy: r.policy, carrier: r.carrier, key: r.key, view: r.view, cordoned: r.cordoned, end: r.end, tunnel: r.tunnel, loaded: r.loaded}}
	c.view.Members, c.view.Routes = maps.Clone(r.view.Members), maps.Clone(r.view.Routes)
	r.mu.Unlock()
	var ranges []netip.Prefix
	for _, n := range c.view.Networks {
		ranges = append(ranges, n.Range)
	}
	var err error
	if c.host, err = network.ReadState(ranges...); err != nil {
		return nil, err
	}
	r.cfg.Drift.Set("ranges", slices.Concat(overlaps(c.host, c.view.Networks), c.doubles())...)
	if c.lacks = map[string]bool{}; c.tunnel.index == 0 || c.view.Members[c.cfg.Host].Number == 0 {
		return nil, nil // the view is not applied yet
	}
	return c.lacks, withHandle(func(h *netlink.Handle) error {
		c.checkTunnel(h)
		c.checkCarrier()
		c.checkPolicy(h)
		c.checkTables()
		c.checkRoutes()
		return nil
	})
}

// comparison compares a private copy of a Router, which needs no lock, with the kernel.
type comparison struct {
	*Router
	host  *network.State
	lacks map[string]bool
}

func (c comparison) lack(format string, args ...any) { c.lacks[fmt.Sprintf(format, args...)] = true }

// needRoute looks for a route. It takes any link, gateway and priority unless want names one.
func (c comparison) needRoute(want *netlink.Route) {
	to, table := network.PrefixOf(want.Dst), cmp.Or(want.Table, unix.RT_TABLE_MAIN)
	if !slices.ContainsFunc(c.host.Routes[to], func(is netlink.Route) bool {
		return is.Table == table && is.Protocol == ours && is.Priority == cmp.Or(want.Priority, is.Priority) &&
			is.LinkIndex == cmp.Or(want.LinkIndex, is.LinkIndex) && (want.Gw == nil || is.Gw.Equal(want.Gw))
	}) {
		c.lack("the route to %s in table %d", to, table)
	}
}

func (c comparison) needAddress(index int, addr netip.Addr) {
	if !slices.ContainsFunc(c.host.Addresses[addr], func(a netlink.Addr) bool { return a.LinkIndex == index }) {
		c.lack("the address %s of link %d", addr, index)
	}
}

func (c comparison) checkTunnel(h *netlink.Handle) {
	families := familiesOf(c.view.Networks)
	for name, index := range map[string]int{TunnelLink: c.tunnel.index, queueLink: c.tunnel.queue} {
		if !c.host.IsUp(name) || c.host.Link(name).Index != index {
			c.lack("the link %s", name)
		}
		for _, like := range families {
			c.needAddress(index, c.tunnel.own(like))
			c.needRoute(&netlink.Route{Dst: ipNet(routes.HostRange(like)), LinkIndex: index})
		}
	}
	neighbours, destinations := map[netip.Addr]bool{}, map[string]netip.Addr{}
	for _, n := range c.host.Neighbours[c.tunnel.index] {
		neighbours[addrOf(n.IP)] = true
	}
	known, _ := h.NeighList(c.tunnel.index, unix.AF_BRIDGE) // an interrupted list is not believed until it is repeated
	for _, n := range known {
		destinations[string(n.HardwareAddr)] = addrOf(n.IP)
	}
	for name, m := range c.peersLocked() {
		if destinations[string(macOf(m.Number))] != c.tunnel.destinationOf(m).Addr() ||
			slices.ContainsFunc(families, func(like netip.Addr) bool { return !neighbours[routes.HostAddress(m.Number, like)] }) {
			c.lack("the tunnel's entry for host %s", name)
		}
	}
	for _, like := range families {
		if !forwards(like) {
			c.lack("the forwarding of packets")
		}
	}
}

func (c comparison) checkPolicy(h *netlink.Handle) {
	have, _ := ourRules(h) // as above
	for _, want := range c.policy.rules(c.view.Networks) {
		if !slices.ContainsFunc(have, func(is netlink.Rule) bool { return sameRule(want, is) }) {
			c.lack("a routing rule for table %d", want.Table)
		}
	}
}

func (c comparison) checkTables() {
	for like, want := range c.loaded.rules {
		if have, _ := nft.Count(tableFor(like, tableName)); len(have) == 0 || !maps.Equal(have, want) {
			c.lack("the rules of table %s", tableName)
			return
		}
	}
	if !slices.Equal(c.loaded.outerBridges, outerBridges(c.host.Links)) {
		c.lack("the rules for the host's bridges")
	}
	if !c.tunnel.isEncrypted() {
		c.needElements(members(c.end.at.Addr()), c.admittedLocked())
	}
	for _, like := range familiesOf(c.view.Networks) {
		ports := c.portsLocked(like)
		c.needElements(published(like), ports)
		c.needElements(publishedAway(like), awayPorts(c.view, like))
		if keys := keysOf(published(like)); len(contentOf(keys)) != len(ports) {
			c.lack("the elements of set %s", keys.Name)
		}
	}
}

// needElements compares a whole set.
func (c comparison) needElements(s *nftables.Set, want map[string][]byte) {
	if !maps.EqualFunc(contentOf(s), want, bytes.Equal) {
		c.lack("the elements of set %s", s.Name)
	}
}

func contentOf(s *nftables.Set) map[string][]byte {
	all, _ := elementsOf(s) // a set that is missing is empty
	content := map[string][]byte{}
	for _, e := range all {
		content[string(e.Key)] = e.Val
	}
	return content
}

func (c comparison) checkRoutes() {
	for _, n := range c.view.Networks {
		c.needRoute(&netlink.Route{Dst: ipNet(n.Range), Priority: rangeMetric})
	}
	holders := c.holdersLocked()
	for _, like := range familiesOf(c.view.Networks) {
		c.needRoute(c.policy.loopRoute(like))
		sentAway, awaited := contentOf(away(like)), contentOf(waiting(like))
		if !maps.EqualFunc(sentAway, contentOf(keysOf(away(like))), func(_, _ []byte) bool { return true }) {
			c.lack("the elements of set %s", keysOf(away(like)).Name)
		}
		for addr, name := range holders {
			if n, in := c.view.NetworkOf(addr); in && addr.Is4() == like.Is4() {
				c.checkRoute(n, c.view.Routes[name], sentAway, awaited)
			}
		}
	}
}

// checkRoute looks for what routeLocked and syncPlacesLocked make for one workload.
func (c comparison) checkRoute(n routes.Network, route routes.Route, sentAway, awaited map[string][]byte) {
	addr := route.Address
	var p place
	if l := c.host.Link(LinkOf(addr)); l != nil {
		p = placeAt(addr, l)
	}
	released := len(c.host.Neighbours[p.index]) > 0
	if m, ok := c.view.Members[route.Owner]; ok && route.Owner != c.cfg.Host {
		c.needRoute(c.tunnel.via(addr, routes.HostAddress(m.Number, addr), c.tunnel.index, unix.RT_TABLE_MAIN, recordMetric))
		if p.held && p.workload != "" && !released && sentAway[string(addr.AsSlice())] == nil {
			c.lack("the element of %s in set away", addr)
		}
	}
	if route.Owner != c.cfg.Host || !released {
		return
	}
	if n.Announce == routes.Table {
		c.needRoute(&netlink.Route{Dst: only(addr), Table: c.cfg.AnnounceTable})
	}
	if addr.Is4() {
		c.needAddress(p.index, c.tunnel.own(addr))
	}
	if !p.held {
		c.needRoute(c.tunnel.via(addr, nextHop(addr), p.index, unix.RT_TABLE_MAIN, hereMetric))
		c.needRoute(&netlink.Route{Dst: only(addr), Table: c.cfg.Table}) // a diversion leads it elsewhere
	} else if awaited[string(addr.AsSlice())] == nil {
		c.lack("the element of %s in set waiting", addr)
	}
}

// Delivers reports whether the link of an address that was released still passes packets to it. held says that the
// address is the host's own.
func Delivers(host *network.State, addr netip.Addr, held bool) bool {
	name := LinkOf(addr)
	return host.IsUp(name) && len(host.Neighbours[host.Link(name).Index]) > 0 && (!held || host.IsUp(innerOf(addr)) && len(host.Addresses[addr]) > 0)
}
