package networks

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	droverclient "drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/linux/conntrack"
	"drover/internal/linux/thread"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// sixOf returns the address that addIPv6 gives a host.
func sixOf(h *host.Host) string { return "fd77:" + strings.Split(addressOf(h), ".")[2] + "::2" }

// addIPv6 gives the client and the workers IPv6 subnets behind the router.
func (s *site) addIPv6() {
	all := []*host.Host{s.Client}
	for _, m := range s.Workers {
		all = append(all, m.Host)
	}
	fixture.Sh(s.t, s.Router, "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding")
	for _, h := range all {
		gateway := strings.TrimSuffix(sixOf(h), "2") + "1"
		fixture.Sh(s.t, s.Router, fmt.Sprintf("ip addr add %s/64 dev %s nodad", gateway, host.RouterLink(h.Name)))
		fixture.Sh(s.t, h, fmt.Sprintf("ip addr add %s/64 dev eth0 nodad; ip route add default via %s", sixOf(h), gateway))
	}
}

// atHost opens connections between the client and a server at its host's own address: two to it, and one from it.
func (s *site) atHost(at string) []*client {
	s.t.Helper()
	out, _ := s.outgoing(s.Client, at)
	return []*client{out, s.requests(s.Client, at), s.download(s.Client, at)}
}

// requestsFromOnePort is requests, from the same port of the client each time.
func (s *site) requestsFromOnePort(at string) *client {
	s.t.Helper()
	const ports = "/proc/sys/net/ipv4/ip_local_port_range"
	was := fixture.Sh(s.t, s.Client, "cat "+ports+"; echo 20000 20000 > "+ports)
	c, err := ask(s.t.Context(), s.Client, at, "echo")
	fixture.Sh(s.t, s.Client, "echo "+was+" > "+ports)
	fixture.Check(s.t, err)
	return s.echoes("requests from port 20000 to "+at, c)
}

// trackEnded gives a host the entry that its connection tracker may keep of a workload's reset IPv6 connection.
func (s *site) trackEnded(h *host.Host, workload string) {
	s.t.Helper()
	at := func(h *host.Host) netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr(sixOf(h)), 7001) }
	flow := conntrack.OpenFlow(at(s.Client), at(h))
	flow.Inner = netip.MustParseAddrPort(s.at(workload))
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", h.Pid()))
	fixture.Check(s.t, err)
	defer ns.Close()
	fixture.Check(s.t, thread.Doomed(func() error { return unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET) }, func() error {
		c, err := conntrack.Open()
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Replace(flow)
	}))
}

// relays follows the connections at the hosts' own addresses of the services web and six, which are on alpha. Some
// began there, and have come back with them.
func (s *site) relays(passing, ofSix []*client) {
	t, alpha, beta, gamma := s.t.(*testing.T), s.Alpha, s.Beta, s.Member(s.t, "gamma")
	passing = append(passing, s.requestsFromOnePort(s.door("alpha", 7000)))

	t.Run("the doctor refuses those that cannot be relayed", func(t *testing.T) {
		s := s.with(t)
		for _, m := range s.Workers {
			fixture.Sh(t, m.Host, "nft add table ip ports; nft add chain ip ports c '{ type nat hook prerouting priority -100; }';"+
				"nft add rule ip ports c tcp dport 80 redirect to 7000")
			defer fixture.Sh(t, m.Host, "nft delete table ip ports")
		}
		if out := s.drover("doctor web --to beta"); !strings.Contains(strings.Join(strings.Fields(out), " "), "go on through this host") {
			t.Errorf("the doctor does not warn of the others: %s", out)
		}
		for _, c := range []struct {
			from               *host.Host
			at, workload, says string
		}{
			{s.Client, s.door("alpha", 7001), "six", "of their IP version"},
			{s.Client, s.door("alpha", 80), "web", "that its firewall does not translate"},
			{alpha.Host, s.door("alpha", 7000), "web", "only those with other machines"},
		} {
			open := s.requests(c.from, c.at)
			s.refused(errs.Refused, "doctor "+c.workload+" --to beta", "1 connection ends", c.says)
			open.end()
		}
	})
	t.Run("they stay whole if a move is aborted", func(t *testing.T) {
		s := s.with(t)
		fixture.Sh(t, beta.Host, "ip route add unreachable "+addressOf(s.Client)) // so the restore fails
		s.refused(errs.Aborted, "migrate web --to beta --policy must-move", "has no route here")
		fixture.Sh(t, beta.Host, "ip route del unreachable "+addressOf(s.Client))
		s.goOn(passing...)
	})

	s.drover("drain alpha --to beta --leave-clients --reset-connections --policy must-move --max-parallel 2 --probation 100ms")
	s.goOn(append(ofSix, passing...)...)
	s.cannotStop("alpha", reason.ConnectionsPass, "5 connections of web pass through alpha (3 to port 7000, 2 outgoing)",
		"3 connections of six pass through alpha (2 to port 7001, 1 outgoing)")
	s.requestsFromOnePort(s.at("web")).end() // a relayed connection comes from that port too

	t.Run("and if it is reclaimed", func(t *testing.T) {
		s := s.with(t)
		idle, err := ask(t.Context(), s.Client, net.JoinHostPort(sixOf(beta.Host), "7001"), "echo")
		fixture.Check(t, err)
		t.Cleanup(func() {
			if t.Failed() { // which end still has a connection that alpha counts
				for _, h := range []*host.Host{s.Client, beta.Host} {
					t.Log(h.Name, fixture.Try(t, h, "ss", "--tcp", "--all", "--numeric", "--options", "--ipv6"))
				}
				t.Log(fixture.Try(t, alpha.Host, "cat", "/proc/net/nf_conntrack"))
			}
		})
		for _, c := range ofSix { // the source would not know what they have sent to the target
			c.end()
		}
		s.trackEnded(alpha.Host, "six")
		fixture.Await(t, s.Cluster, "connections that have ended no longer count", fixture.Of((*droverclient.Client).Passing, "alpha"),
			func(all []routes.Transit) bool {
				open := map[string]int{}
				for _, p := range all {
					open[p.Workload] = p.Count()
				}
				return open["web"] > 0 && open["six"] == 0
			})
		rebooted := false
		m, _ := s.Migrate(t.Context(), func(m api.Migration) {
			if m.Phase == migration.Released && !rebooted {
				rebooted = true
				// Without the cut, the peer would hear of the end of the target's copy.
				fixture.Check(t, errors.Join(gamma.Link().Cut(), gamma.Kill(t.Context()), gamma.PowerOn(t.Context()), gamma.Link().Heal()))
			}
		}, "six", "gamma", "--policy", "must-move", "--probation", "1m")
		if m.Verdict != migration.Reclaim {
			t.Fatalf("the move has ended with %q", m.Verdict)
		}
		s.echoes("a connection that was idle", idle).end()
	})

	// These get full-size segments from a client that hears no ICMP, share a port with a connection through alpha, and have
	// the next target as their peer.
	fixture.Sh(t, s.Router, "nft add table ip strict; nft add chain ip strict f '{ type filter hook forward priority 0; }';"+
		"nft add rule ip strict f icmp type destination-unreachable drop")
	others := []*client{s.requestsFromOnePort(s.door("beta", 7000)), s.requests(gamma.Host, s.door("beta", 7000))}
	s.eventually("migrate web --to gamma --policy must-move --probation 100ms")
	for _, m := range s.Workers {
		fixture.Check(t, m.Restart(t.Context()))
	}
	s.goOn(append(others, passing...)...)

	s.eventually("drain alpha --cut-after 0s")
	for _, c := range passing {
		hosttest.Eventually(t, c.what+" is reset", func() bool { return c.failure.Load() != nil })
	}
	s.eventually("ok-to-stop alpha")
	s.goOn(others...)
}
