package routed

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/worker/network"
)

const (
	// probeName names the probe's network namespace. It is not a valid name for a workload.
	probeName = "network.probe"
	// A packet is sent every pingEvery, until one is answered or pingFor has passed.
	pingEvery, pingFor = 100 * time.Millisecond, 2 * time.Second
	// holdsFor is how long the result of a probe holds for the next workloads of a drain.
	holdsFor = time.Second
)

// probeAddress returns the address of the namespace from which a probe is sent. It is masqueraded, so no other host
// sees it.
func probeAddress(like netip.Addr) netip.Addr { return routes.HostAddress(routes.MaxNumber+1, like) }

// prober tests the tunnel to another host before a workload moves there. It runs one probe at a time, because all use the
// same network namespace, and remembers the last result.
type prober struct {
	host   string // this host's name
	port   int    // the tunnel's UDP port
	log    *slog.Logger
	netNS  func(name string) string // see Config.NetNS
	attach func(netip.Addr) error   // routes the namespace's address; called with mu held

	mu   sync.Mutex
	last probeResult
}

// probeResult is the outcome of probing the way to one host in one network.
type probeResult struct {
	network, host string
	ended         time.Time
	err           error
}

// probe returns the result of tryTunnel, or the last one if it is recent and for the same network and host.
func (p *prober) probe(ctx context.Context, n routes.Network, host string, m routes.Member, end underlay, t tunnel) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.network != n.Name || p.last.host != host || time.Since(p.last.ended) > holdsFor {
		err := p.tryTunnel(ctx, n, host, m, end, t)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		p.last = probeResult{n.Name, host, time.Now(), err}
	}
	return p.last.err
}

// tryTunnel pings another host as a workload would. If that fails, it pings from the host itself, and then with small
// packets, to tell a firewall from a small MTU and a closed port.
func (p *prober) tryTunnel(ctx context.Context, n routes.Network, host string, m routes.Member, end underlay, t tunnel) error {
	own, peer := t.own(n.Range.Addr()), routes.HostAddress(m.Number, n.Range.Addr())
	switch passes, err := p.pingFromInside(ctx, n, peer); {
	case err != nil || passes:
		return errs.Wrap(err, "send a packet through the tunnel")
	case ping(ctx, "", own, peer, n.MTU, pingFor/2):
		return errs.New(errs.Refused, "a firewall on %s drops the packets that it forwards between a service and the tunnel", p.host).
			WithNext("let it forward from and to the links %s*, such as with: %s", linkPrefix, hostFirewall().forward)
	case ping(ctx, "", own, peer, smallPacket, pingFor/2):
		return errs.New(errs.Refused, "small packets pass the tunnel between %s and %s, but those of %d bytes do not: the MTU on the way is below %d",
			host, p.host, n.MTU, t.encryption.Needs(n.MTU, end.at.Addr())).WithNext("raise it, or use a network with a smaller --mtu")
	}
	return errs.New(errs.Refused, "no packet passes the tunnel between %s and %s: a UDP port is closed", m.Tunnel, end.at).
		WithNext("open it in both directions, and let %s and %s take ICMP on %s%s", host, p.host, TunnelLink, hostFirewall().portAdvice(p.port))
}

const smallPacket = 100

func (p *prober) pingFromInside(ctx context.Context, n routes.Network, peer netip.Addr) (passes bool, err error) {
	addr, path := probeAddress(peer), p.netNS(probeName)
	defer p.removeNamespace(ctx)
	if err := network.Create(ctx, path, network.Config{Address: netip.PrefixFrom(addr, addr.BitLen()), Veth: LinkOf(addr), MTU: n.MTU}); err != nil {
		return false, err
	}
	err = p.attach(addr)
	if err != nil || !ping(ctx, path, addr, peer, n.MTU, pingFor) {
		return false, err
	}
	if passes, err = forwardsDatagrams(ctx, path, addr, peer); err != nil { // the kernel may not let its tracker be asked
		p.log.Warn("cannot tell whether the firewall forwards more than ICMP", "error", err)
		return true, nil
	}
	return passes, nil
}

// removeNamespace removes the namespace of a probe, also one that a worker has left when it died.
func (p *prober) removeNamespace(ctx context.Context) {
	if err := network.Delete(context.WithoutCancel(ctx), p.netNS(probeName)); err != nil {
		p.log.Warn("the namespace of a probe stays", "error", err)
	}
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
