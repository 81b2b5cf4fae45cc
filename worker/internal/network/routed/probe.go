package routed

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/worker/internal/network"
)

const (
	// probeName cannot be a workload's.
	probeName = "network.probe"
	// A packet is sent every pingEvery, until one is answered or pingFor has passed.
	pingEvery, pingFor = 100 * time.Millisecond, 2 * time.Second
	// holdsFor is how long the result of a probe holds for the next workloads of a drain.
	holdsFor = time.Second
)

// probeAddress is that of the namespace from which a probe is sent. It does not leave the host.
func probeAddress(like netip.Addr) netip.Addr { return routes.HostAddress(routes.MaxNumber+1, like) }

// probes lets one probe run at a time, and remembers the last.
type probes struct {
	mu            sync.Mutex
	network, host string
	ended         time.Time
	result        error
}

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
	case !member:
		return n, errs.New(errs.Refused, "%s has no tunnel to %s yet", r.cfg.Host, host).WithNext("drover networks shows the state of the hosts")
	case m.Tunnel.Addr().Is4() != end.at.Addr().Is4():
		return n, errs.New(errs.Refused, "the tunnel cannot join %s and %s, because one is IPv4 and one IPv6", end.at.Addr(), m.Tunnel.Addr()).
			WithNext("set tunnel_address in the configuration of one of the workers")
	}
	p := &r.probes
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.network != n.Name || p.host != host || time.Since(p.ended) > holdsFor {
		result := r.tryTunnel(ctx, n, host, m, end, t)
		if ctx.Err() != nil {
			return n, ctx.Err()
		}
		p.network, p.host, p.ended, p.result = n.Name, host, time.Now(), result
	}
	return n, p.result
}

// Narrow says that this host's link cannot carry the packets of a network whole, or returns "".
func (r *Router) Narrow(n routes.Network) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if needed := n.MTU + routes.Overhead(r.end.at.Addr()); r.end.mtu != 0 && r.end.mtu < needed {
		return fmt.Sprintf("the link here has an MTU of %d, and network %s needs %d: large packets pass in fragments, which is slow", r.end.mtu, n.Name, needed)
	}
	return ""
}

// tryTunnel begins with the whole way, and tries shorter ones only to find what fails.
func (r *Router) tryTunnel(ctx context.Context, n routes.Network, host string, m routes.Member, end underlay, t tunnel) error {
	own, peer := t.own(n.Range.Addr()), routes.HostAddress(m.Number, n.Range.Addr())
	switch passes, err := r.pingFromInside(ctx, n, peer); {
	case err != nil || passes:
		return errs.Wrap(err, "send a packet through the tunnel")
	case ping(ctx, "", own, peer, n.MTU, pingFor/2):
		return errs.New(errs.Refused, "a firewall on %s drops the packets that it forwards between a workload and the tunnel", r.cfg.Host).
			WithNext("let it forward from and to the links %s*, such as with: %s", linkPrefix, hostFirewall().forward)
	case ping(ctx, "", own, peer, smallPacket, pingFor/2):
		return errs.New(errs.Refused, "small packets pass the tunnel between %s and %s, but those of %d bytes do not: the MTU on the way is below %d",
			host, r.cfg.Host, n.MTU, n.MTU+routes.Overhead(end.at.Addr())).WithNext("raise it, or use a network with a smaller --mtu")
	}
	return errs.New(errs.Refused, "no packet passes the tunnel between %s and %s: a UDP port is closed", m.Tunnel, end.at).
		WithNext("open it in both directions, and let %s and %s take ICMP on %s%s", host, r.cfg.Host, TunnelLink, hostFirewall().portAdvice(r.cfg.Port))
}

const smallPacket = 100

func (r *Router) pingFromInside(ctx context.Context, n routes.Network, peer netip.Addr) (passes bool, err error) {
	addr, path := probeAddress(peer), r.cfg.NetNS(probeName)
	defer r.endProbe(ctx)
	if err := network.Create(ctx, path, network.Config{Address: netip.PrefixFrom(addr, addr.BitLen()), Veth: LinkOf(addr), MTU: n.MTU}); err != nil {
		return false, err
	}
	err = r.at(addr, "attach", func(h *netlink.Handle, p place) error {
		return cmp.Or(tune(LinkOf(addr)), h.LinkSetUp(linkAt(p.index)), r.awaitLocked(h, p), h.NeighSet(p.neighbour()),
			h.RouteReplace(r.via(addr, nextHop(addr), p.index, unix.RT_TABLE_MAIN, hereMetric)))
	})
	if err != nil || !ping(ctx, path, addr, peer, n.MTU, pingFor) {
		return false, err
	}
	if passes, err = forwardsDatagrams(ctx, path, addr, peer); err != nil { // the kernel may not let its tracker be asked
		r.cfg.Log.Warn("cannot tell whether the firewall forwards more than ICMP", "error", err)
		return true, nil
	}
	return passes, nil
}

// endProbe removes the namespace of a probe, also one that a worker has left when it died.
func (r *Router) endProbe(ctx context.Context) {
	if err := network.Delete(context.WithoutCancel(ctx), r.cfg.NetNS(probeName)); err != nil {
		r.cfg.Log.Warn("the namespace of a probe stays", "error", err)
	}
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

// ping reports whether an echo request of that size, with its IP header, is answered.
func ping(ctx context.Context, nsPath string, own, peer netip.Addr, size int, within time.Duration) bool {
	protocol, header, request, reply := "ip4:icmp", ipv4.HeaderLen, icmp.Type(ipv4.ICMPTypeEcho), icmp.Type(ipv4.ICMPTypeEchoReply)
	if peer.Is6() {
		protocol, header, request, reply = "ip6:ipv6-icmp", ipv6.HeaderLen, ipv6.ICMPTypeEchoRequest, ipv6.ICMPTypeEchoReply
	}
	var c *icmp.PacketConn
	if network.Within(nsPath, func() (err error) { c, err = icmp.ListenPacket(protocol, own.String()); return err }) != nil {
		return false
	}
	defer c.Close()
	const echoHeader = 8
	echo := &icmp.Echo{ID: rand.IntN(1 << 16), Data: make([]byte, size-header-echoHeader)}
	sent, _ := (&icmp.Message{Type: request, Body: echo}).Marshal(nil) // an echo is always valid
	got := make([]byte, size+header)
	for range within / pingEvery { // by count: a process that is starved of CPU time must still read the answer
		if ctx.Err() != nil {
			break
		}
		_, _ = c.WriteTo(sent, &net.IPAddr{IP: peer.AsSlice()}) // one that cannot be sent is not answered
		_ = c.SetReadDeadline(time.Now().Add(pingEvery))
		for n, _, err := c.ReadFrom(got); err == nil; n, _, err = c.ReadFrom(got) {
			m, err := icmp.ParseMessage(reply.Protocol(), got[:n])
			if err != nil || m.Type != reply {
				continue
			}
			if answer, ok := m.Body.(*icmp.Echo); ok && answer.ID == echo.ID {
				return true
			}
		}
	}
	return false
}
