package networks

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/migration"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

// sixOf returns the address that addIPv6 gives a host.
func sixOf(h *host.Host) string { return "fd77:" + strings.Split(addressOf(h), ".")[2] + "::2" }

// addIPv6 gives the client and the workers IPv6 subnets behind the router.
func (s *site) addIPv6() {
	all := []*host.Host{s.client}
	for _, m := range s.Workers {
		all = append(all, m.Host)
	}
	s.sh(s.Router, "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding")
	for _, h := range all {
		gateway := strings.TrimSuffix(sixOf(h), "2") + "1"
		s.sh(s.Router, fmt.Sprintf("ip addr add %s/64 dev %s nodad", gateway, host.RouterLink(h.Name)))
		s.sh(h, fmt.Sprintf("ip addr add %s/64 dev eth0 nodad; ip route add default via %s", sixOf(h), gateway))
	}
}

// atHost opens connections between the client and a server at its host's own address: two to it, and one from it.
func (s *site) atHost(at string) []*client {
	s.t.Helper()
	out, _ := s.outgoing(s.client, at)
	return []*client{out, s.requests(s.client, at), s.download(s.client, at)}
}

// requestsFromOnePort is requests, from the same port of the client each time.
func (s *site) requestsFromOnePort(at string) *client {
	s.t.Helper()
	const ports = "/proc/sys/net/ipv4/ip_local_port_range"
	was := s.sh(s.client, "cat "+ports+"; echo 20000 20000 > "+ports)
	c, err := ask(s.t.Context(), s.client, at, "echo")
	s.sh(s.client, "echo "+was+" > "+ports)
	must(s.t, err)
	return s.echoes("requests from port 20000 to "+at, c)
}

// relays follows the connections at the hosts' own addresses of the services web and six, which are on alpha. Some
// began there, and have come back with them.
func (s *site) relays(passing, ofSix []*client) {
	t, alpha, beta, gamma := s.t.(*testing.T), s.worker("alpha"), s.worker("beta"), s.worker("gamma")
	passing = append(passing, s.requestsFromOnePort(s.door("alpha", 7000)))

	t.Run("the doctor refuses those that cannot be relayed", func(t *testing.T) {
		s := s.with(t)
		s.sh(alpha.Host, "nft add table ip ports; nft add chain ip ports c '{ type nat hook prerouting priority -100; }';"+
			"nft add rule ip ports c tcp dport 80 redirect to 7000")
		if out := s.drover("doctor web --to beta"); !strings.Contains(strings.Join(strings.Fields(out), " "), "go on through this host") {
			t.Errorf("the doctor does not warn of the others: %s", out)
		}
		for _, c := range []struct {
			from               *host.Host
			at, workload, says string
		}{
			{s.client, s.door("alpha", 7001), "six", "of their IP version"},
			{s.client, s.door("alpha", 80), "web", "that its firewall does not translate"},
			{alpha.Host, s.door("alpha", 7000), "web", "only those with other machines"},
		} {
			open := s.requests(c.from, c.at)
			s.refused("doctor "+c.workload+" --to beta", "1 connection ends", c.says)
			open.end()
		}
	})
	t.Run("they stay whole if a move is aborted", func(t *testing.T) {
		s := s.with(t)
		s.sh(beta.Host, "ip route add unreachable "+addressOf(s.client)) // so the restore fails
		s.refused("migrate web --to beta --policy must-move", "has no route here")
		s.sh(beta.Host, "ip route del unreachable "+addressOf(s.client))
		s.goOn(passing...)
	})

	s.drover("drain alpha --to beta --reset-connections --policy must-move --max-parallel 2 --probation 100ms")
	s.goOn(append(ofSix, passing...)...)
	s.refused("ok-to-stop alpha", "5 connections of web pass through alpha (3 to port 7000, 2 outgoing)",
		"3 connections of six pass through alpha (2 to port 7001, 1 outgoing)")
	s.requestsFromOnePort(s.at("web")).end() // a relayed connection comes from that port too

	t.Run("and if it is reclaimed", func(t *testing.T) {
		s := s.with(t)
		idle, err := ask(t.Context(), s.client, net.JoinHostPort(sixOf(beta.Host), "7001"), "echo")
		must(t, err)
		for _, c := range ofSix { // the source would not know what they have sent to the target
			c.end()
		}
		hosttest.Eventually(t, "connections that have ended no longer count", func() bool {
			out, err := s.try("ok-to-stop alpha")
			out += fmt.Sprint(err)
			return strings.Contains(out, "of web pass") && !strings.Contains(out, "of six pass")
		})
		rebooted := false
		m, _ := s.Migrate(t.Context(), func(m api.Migration) {
			if m.Phase == migration.Released && !rebooted {
				rebooted = true
				// Without the cut, the peer would hear of the end of the target's copy.
				must(t, errors.Join(gamma.Link().Cut(), gamma.Kill(t.Context()), gamma.PowerOn(t.Context()), gamma.Link().Heal()))
			}
		}, "six", "gamma", "--policy", "must-move", "--probation", "1m")
		if m.Verdict != migration.Reclaim {
			t.Fatalf("the move has ended with %q", m.Verdict)
		}
		s.echoes("a connection that was idle", idle).end()
	})

	// These get full-size segments from a client that hears no ICMP, share a port with a connection through alpha, and have
	// the next target as their peer.
	s.sh(s.Router, "nft add table ip strict; nft add chain ip strict f '{ type filter hook forward priority 0; }';"+
		"nft add rule ip strict f icmp type destination-unreachable drop")
	others := []*client{s.requestsFromOnePort(s.door("beta", 7000)), s.requests(gamma.Host, s.door("beta", 7000))}
	s.eventually("migrate web --to gamma --policy must-move --probation 100ms")
	for _, m := range s.Workers {
		must(t, m.Restart(t.Context()))
	}
	s.goOn(append(others, passing...)...)

	s.eventually("drain alpha --cut-after 0s")
	for _, c := range passing {
		hosttest.Eventually(t, c.what+" is reset", func() bool { return c.failure.Load() != nil })
	}
	s.eventually("ok-to-stop alpha")
	s.goOn(others...)
}
