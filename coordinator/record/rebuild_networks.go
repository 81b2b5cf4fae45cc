package record

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"drover/internal/model/routes"
	"drover/internal/model/workload"
)

// newestView returns the latest networks that a host knows. ok is false unless they are later than the record's.
func (r *rebuilder) newestView() (newest routes.View, ok bool) {
	for _, host := range slices.Sorted(maps.Keys(r.surveys)) {
		view := r.surveys[host].Routes
		if cmp.Or(cmp.Compare(view.Version.Line, newest.Version.Line), cmp.Compare(view.Version.Count, newest.Version.Count)) > 0 {
			newest = view
		}
	}
	own := r.RoutesVersion()
	return newest, newest.Version.Line != 0 && (newest.Version.Line != own.Line || newest.Version.Count > own.Count)
}

// correctNetworks takes the networks from the hosts, if they have a later revision. A network that the hosts lack is
// kept if a workload uses it and its range overlaps no other network.
func (r *rebuilder) correctNetworks() {
	view, later := r.newestView()
	if !later {
		return
	}
	all := slices.DeleteFunc(slices.Clone(view.Networks), func(n routes.Network) bool { return n.Check() != nil })
	for _, n := range all {
		if !slices.Contains(r.Routing.Networks, n) {
			r.note("network %s (%s) is taken from the hosts", n.Name, n.Range)
		}
	}
	for _, n := range r.Routing.Networks {
		needed := r.firstWorkload(func(w Workload) bool { return w.Spec.Network == n.Name }) != ""
		switch {
		case slices.ContainsFunc(all, func(o routes.Network) bool { return o.Name == n.Name }):
		case needed && !slices.ContainsFunc(all, func(o routes.Network) bool { return o.Range.Overlaps(n.Range) }):
			all = append(all, n)
		default:
			r.note("network %s is removed: the hosts no longer have it", n.Name)
		}
	}
	slices.SortFunc(all, func(a, b routes.Network) int { return strings.Compare(a.Name, b.Name) })
	r.Routing.Networks, r.Routing.Line = all, cmp.Or(r.Routing.Line, view.Version.Line)
	r.Routing.Tunnel = view.Tunnel
	r.rerouted(reroute{})
	r.correctTunnels()
}

// correctTunnels records the tunnel number and the key that each host is using. Connections routed through a host depend
// on its number.
func (r *rebuilder) correctTunnels() {
	for _, host := range slices.Sorted(maps.Keys(r.surveys)) {
		own, recorded := r.surveys[host].Routes.Members[host], r.Hosts[host].Tunnel
		if own.Number != 0 && (recorded.Number == 0 || !own.Key.IsZero() && own.Key != recorded.Key) {
			_ = HostTunnel{Name: host, Member: own}.apply(r.State, r.c) // else the host's next heartbeat brings it
		}
	}
}

// claimRank ranks a workload's claim to its address and its ports; the lowest wins. A living tree proves that the lost
// record has granted them. What only this record says may have been given up long ago.
func (r *rebuilder) claimRank(w Workload) int {
	switch st, has := r.trees[w.Name][w.Owner]; {
	case !w.Ended():
		return 0
	case has && max(st.Epoch, r.highest[w.Name]) == w.Epoch:
		return 1
	}
	return 2
}

// correctRoutes resolves conflicts, so that each network address and published port belongs to only one workload.
func (r *rebuilder) correctRoutes() {
	all := slices.SortedFunc(maps.Values(r.Workloads), func(a, b Workload) int {
		return cmp.Or(cmp.Compare(r.claimRank(a), r.claimRank(b)), cmp.Compare(b.First, a.First), strings.Compare(a.Name, b.Name))
	})
	addresses, ports := map[string]string{}, map[workload.Port]string{}
	for _, w := range all {
		addr, routed := w.Spec.Routed()
		if !routed {
			continue
		}
		was := w.Spec
		switch n, missing := r.Network(w.Spec.Network); {
		case addresses[w.Spec.Address] != "":
			r.note("%s gives up its address %s, which %s has now", w.Name, addr, addresses[w.Spec.Address])
			w.Spec.Address = ""
		case missing != nil:
			r.note("%s has the address %s in network %s, which the record lacks: add it as it was; drover network add --help says how", w.Name, addr, w.Spec.Network)
		case !n.Range.Contains(addr):
			r.note("%s gives up its address %s, which is no longer in network %s", w.Name, addr, n.Name)
			w.Spec.Address = ""
		}
		if w.Spec.Address != "" {
			addresses[w.Spec.Address] = w.Name
		}
		w.Spec.Publish = slices.DeleteFunc(slices.Clone(w.Spec.Publish), func(p workload.Port) bool {
			outside := workload.Port{Host: p.Host, UDP: p.UDP}
			if ports[outside] = cmp.Or(ports[outside], w.Name); ports[outside] != w.Name {
				r.note("%s gives up port %d, which %s publishes now", w.Name, p.Host, ports[outside])
			}
			return ports[outside] != w.Name
		})
		if !w.Spec.Equal(was) {
			w.Spec.Revision++
			r.put(w)
		}
	}
}
