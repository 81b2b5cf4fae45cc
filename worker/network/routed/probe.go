package routed

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/routes"
)

// Probe sends packets of the full size of addr's network to another host and back, from a namespace like a workload's.
// It fails with errs.Refused, and names the cause, if they do not pass.
func (r *Router) Probe(ctx context.Context, addr netip.Addr, host string) (routes.Network, error) {
	n, err := r.Network(ctx, addr)
	if err != nil || host == r.cfg.Host {
		return n, err
	}
	r.mu.Lock()
	m, member := r.view.Members[host]
	end, t := r.end, r.tunnel
	r.mu.Unlock()
	switch {
	case !member || t.isEncrypted() && m.Key.IsZero():
		return n, errs.New(errs.Refused, "%s has no tunnel to %s yet", r.cfg.Host, host).WithNext("drover list networks shows the state of the hosts")
	case m.Tunnel.Addr().Is4() != end.at.Addr().Is4():
		return n, errs.New(errs.Refused, "the tunnel cannot join %s and %s, because one is IPv4 and one IPv6", end.at.Addr(), m.Tunnel.Addr()).
			WithNext("set tunnel_address in the configuration of one of the workers")
	}
	return n, r.prober.probe(ctx, n, host, m, end, t)
}

// Narrow returns a warning if this host's link has too small an MTU for a network's packets, and otherwise "".
func (r *Router) Narrow(n routes.Network) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if needed := r.view.Tunnel.Encryption.Needs(n.MTU, r.end.at.Addr()); r.end.mtu != 0 && r.end.mtu < needed {
		return fmt.Sprintf("the link here has an MTU of %d, and network %s needs %d: large packets pass in fragments, which is slow", r.end.mtu, n.Name, needed)
	}
	return ""
}

// Answers names the other host on which a workload answers at an address within that time, or returns "". Silence
// proves nothing.
func (r *Router) Answers(ctx context.Context, addr netip.Addr, within time.Duration) (host string) {
	r.mu.Lock()
	_, route := r.routeOfLocked(addr)
	t := r.tunnel
	r.mu.Unlock()
	if t.index == 0 || route.Owner == r.cfg.Host || exists(LinkOf(addr)) || !ping(ctx, "", t.own(addr), addr, smallPacket, within) {
		return ""
	}
	return route.Owner
}

// attachProbe routes the address of the prober's namespace like that of a running workload.
func (r *Router) attachProbe(addr netip.Addr) error {
	return r.at(addr, "attach", func(h *netlink.Handle, p place) error {
		return cmp.Or(tune(LinkOf(addr)), h.LinkSetUp(linkAt(p.index)), r.awaitLocked(h, p), h.NeighSet(p.neighbour()),
			h.RouteReplace(r.tunnel.via(addr, nextHop(addr), p.index, unix.RT_TABLE_MAIN, hereMetric)))
	})
}
