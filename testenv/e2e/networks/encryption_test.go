package networks

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

func (s *site) echoConnection(from *host.Host, at string) net.Conn {
	s.t.Helper()
	s.reach(from, at)
	c, err := ask(s.t.Context(), from, at, "echo")
	fixture.Check(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

// keys returns the public keys that the hosts report, by host.
func (s *site) keys() map[string]routes.Key {
	s.t.Helper()
	keys := map[string]routes.Key{}
	for _, h := range fixture.Decode[[]api.Host](s.t, s.Cluster, "list", "hosts") {
		keys[h.Name] = h.Facts.Tunnel.Key
	}
	return keys
}

func TestNobodyReadsOrEntersTheTunnel(t *testing.T) {
	s := newSite(t, cluster.Options{})
	alpha, beta, gamma := s.Alpha.Host, s.Beta.Host, s.Member(t, "gamma").Host
	if out := s.drover("network add inner 10.88.0.0/16"); !strings.Contains(out, "the networks are encrypted") {
		t.Errorf("a new network: %s", out)
	}
	web := s.run("web", "--host alpha --network inner --publish 7000")
	wasLocal := s.echoConnection(alpha, web)
	s.Move(t, "web", "beta")
	open := []*client{s.requests(gamma, web), s.download(s.Client, s.door("alpha", 7000))}
	staysSecret := func(t *testing.T) {
		t.Helper()
		if fixture.ReadableOnTheWire(t, alpha, wasLocal) {
			t.Error("the traffic can be read on the wire")
		}
		s.with(t).goOn(open...)
	}
	staysSecret(t)

	t.Run("while the workers are down, and the firewall is flushed", func(t *testing.T) {
		s := s.with(t)
		fixture.Check(t, errors.Join(s.Beta.Daemon.Kill(t.Context()), s.Member(t, "gamma").Daemon.Kill(t.Context())))
		fixture.Sh(t, gamma, "nft flush ruleset")
		staysSecret(t)
		hosttest.Eventually(t, "a rotation is refused", func() bool {
			return says(s.Ask(t, "list", "networks"), "beta does not route the networks: it does not answer")
		})
		s.refused(errs.Conflict, "cluster rotate-keys --networks", "host beta does not answer")
		s.refused(errs.Conflict, "network encryption off", "host beta does not answer")
		fixture.Check(t, errors.Join(s.Beta.Restart(t.Context()), s.Member(t, "gamma").Restart(t.Context())))
	})
	t.Run("after the loss of each of its parts", func(t *testing.T) {
		for _, damage := range []string{
			`for pid in $(pgrep -f '^drover keeper tunnel'); do kill -9 $pid; done`,
			"nsenter --net=/run/drover/netns/network.tunnel ip link del drover-wg; ip link del drover-in",
			"umount /run/drover/netns/network.tunnel; ip link del drover-in",
		} {
			fixture.Sh(t, beta, damage)
			staysSecret(t)
		}
	})
	t.Run("after a rotation", func(t *testing.T) {
		s := s.with(t)
		before := s.keys()
		open[0].gap()
		s.eventually("cluster rotate-keys --networks")
		staysSecret(t)
		t.Logf("a client has waited for %v", open[0].gap())
		for name, key := range s.keys() {
			if key.IsZero() || key == before[name] {
				t.Errorf("%s still has its key", name)
			}
		}
	})
	t.Run("unless an admin says so", func(t *testing.T) {
		s := s.with(t)
		open[0].gap()
		s.drover("network encryption off")
		if !fixture.ReadableOnTheWire(t, alpha, wasLocal) {
			t.Error("the capture does not see a plain tunnel either")
		}
		s.goOn(open...)
		t.Logf("a client has waited for %v", open[0].gap())
		s.remove(removal{"the members", "nft flush set ip drover-networks members", "nft list set ip drover-networks members | grep -q 10.77"})
		s.drover("network encryption on")
		staysSecret(t)
	})
	t.Run("a removed host loses its access", func(t *testing.T) {
		s := s.with(t)
		open[0].end()
		s.reach(gamma, web)
		fixture.Check(t, s.Member(t, "gamma").Daemon.Kill(t.Context())) // its tunnel stays, with its key and its peers
		s.eventually("rm host/gamma --force")
		fixture.Sh(t, beta, "nft add table ip count; nft add chain ip count c '{ type filter hook prerouting priority -400; }';"+
			"nft add rule ip count c ip saddr "+addressOf(gamma)+" udp dport 7203 counter; nft add rule ip count c iifname drover-vx icmp type echo-request counter")
		if _, err := s.reply(gamma, web, "who", time.Second); err == nil {
			t.Error("it still reaches the service")
		}
		fixture.Sh(t, gamma, "ping -c 3 -i 0.01 -W 0.1 10.88.0.1 || true")
		counted := fixture.Sh(t, beta, "nft list table ip count")
		if strings.Contains(counted, "7203 counter packets 0") || !strings.Contains(counted, "echo-request counter packets 0") {
			t.Errorf("its packets must arrive, and not leave the tunnel: %s", counted)
		}
	})
}

// A network of 0.4.0 has such an MTU.
func TestPacketsThatAreTooLargeForTheEncryptedTunnelNeedNoFragmentsOnTheWire(t *testing.T) {
	s := newSite(t, cluster.Options{Workers: []string{"alpha", "beta"}})
	fixture.Sh(t, s.Router, "nft add table ip fault; nft add chain ip fault f '{ type filter hook prerouting priority -500; }';"+
		"nft add rule ip fault f 'ip frag-off & 0x3fff != 0 drop'; nft add rule ip fault f icmp type destination-unreachable drop")
	s.drover("network encryption off")
	s.drover("network add inner 10.88.0.0/16")
	web := s.run("web", "--host alpha --network inner --publish 7000")
	open := []*client{s.requests(s.Beta.Host, web), s.download(s.Beta.Host, web)}
	s.drover("network encryption on")
	s.goOn(open...)
	fixture.Sh(t, s.Beta.Host, "ping -c 1 -W 20 -M dont -s 1422 10.88.0.1")

	later := s.echoConnection(s.Beta.Host, web)
	for _, c := range open {
		c.end()
	}
	const fragments = "nsenter --net=/run/drover/netns/network.tunnel nstat -asz IpFragOKs"
	before := fixture.Sh(t, s.Beta.Host, fragments)
	if fixture.ReadableOnTheWire(t, s.Beta.Host, later) {
		t.Error("the traffic can be read on the wire")
	}
	if after := fixture.Sh(t, s.Beta.Host, fragments); after != before {
		t.Errorf("a new connection needs fragments: %s, then %s", before, after)
	}
	s.Move(t, "web", "beta")
}
