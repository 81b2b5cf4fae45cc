package networks

import (
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

func TestTheDoctorNamesWhatStopsTheTunnel(t *testing.T) {
	s := newSite(t, cluster.Options{Workers: []string{"alpha", "beta"}, Args: []string{"--tunnel-port", "4789", "--divert-mark", "77", "--divert-table", "77"}})
	alpha, beta := s.Alpha.Host, s.Beta.Host
	s.drover("network add inner 10.88.0.0/16")
	web := s.run("web", "--host alpha --network inner --publish 7000")

	const forward = "nft add table ip fault; nft add chain ip fault f '{ type filter hook forward priority 0; }'; nft add rule ip fault f "
	for _, c := range []struct {
		on         *host.Host
		rule, says string
	}{
		{s.Router, "udp dport 4789 drop", "a UDP port is closed"},
		{s.Router, "meta l4proto udp meta length gt 1400 drop", "the MTU on the way is below 1500"},
		{beta, "drop", "a firewall on beta drops the packets that it forwards"},
	} {
		fixture.Sh(t, c.on, forward+c.rule)
		hosttest.Eventually(t, "the doctor says: "+c.says, func() bool {
			a := s.Ask(t, "doctor", "web", "--to", "beta")
			return a.Is(errs.Refused) && says(a, c.says)
		})
		fixture.Sh(t, c.on, "nft delete table ip fault")
	}

	t.Run("docker's policy does not", func(t *testing.T) {
		s := s.with(t)
		fixture.Sh(t, beta, "iptables-nft -N DOCKER-USER; iptables-nft -A FORWARD -j DOCKER-USER; iptables-nft -P FORWARD DROP")
		c := s.requests(s.Client, s.door("beta", 7000))
		s.eventually("migrate web --to beta")
		s.goOn(c)
		if rules := fixture.Sh(t, beta, "iptables-nft -S FORWARD"); strings.Count(rules, "drover-+") != 2 {
			t.Errorf("iptables shows: %s", rules)
		}
	})
	t.Run("a machine that is no member cannot use a plain tunnel", func(t *testing.T) {
		s := s.with(t)
		s.drover("network encryption off")
		s.reach(alpha, web)
		mac, err := net.ParseMAC(strings.Fields(fixture.Sh(t, beta, "ip -br link show drover-vx"))[2])
		fixture.Check(t, err)
		fixture.Sh(t, beta, "nft add table ip count; nft add chain ip count c '{ type filter hook prerouting priority -400; }';"+
			"nft add rule ip count c ip saddr "+addressOf(s.Client)+" udp dport 4789 counter; nft add rule ip count c ip saddr 198.19.9.9 counter")
		c, err := s.Client.Dial(t.Context(), "udp", s.door("beta", 4789))
		fixture.Check(t, err)
		defer c.Close()
		vxlan, ipv4 := []byte{8, 0, 0, 0, 0, 7203 >> 8, 7203 & 0xff, 0}, []byte{0x45, 0, 0, 20, 0, 0, 0, 0, 64, 253, 0xa0, 0x78, 198, 19, 9, 9, 10, 88, 0, 1}
		_, err = c.Write(slices.Concat(vxlan, mac, []byte{2, 0, 0, 0, 0, 9, 8, 0}, ipv4))
		fixture.Check(t, err)
		hosttest.Eventually(t, "its packets arrive", func() bool {
			return !strings.Contains(fixture.Sh(t, beta, "nft list table ip count"), "4789 counter packets 0")
		})
		if counted := fixture.Sh(t, beta, "nft list table ip count"); !strings.Contains(counted, "198.19.9.9 counter packets 0") {
			t.Errorf("they have left the tunnel: %s", counted)
		}
		s.drover("network encryption on")
	})
	t.Run("a range that a host uses is refused, or else is a problem", func(t *testing.T) {
		s := s.with(t)
		fixture.Sh(t, beta, "ip link add podman0 type bridge; ip address add 10.90.0.1/16 dev podman0")
		s.refused(errs.Conflict, "network add other 10.90.0.0/16", "overlaps the address 10.90.0.1/16 on link podman0 of host beta")
		fixture.Sh(t, beta, "ip address add 10.88.200.1/24 dev podman0")
		s.AwaitProblem(t, reason.NetworkOverlaps, "")
		fixture.Sh(t, beta, "ip link del podman0")
		s.AwaitNoProblem(t, reason.NetworkOverlaps, "")
	})
	t.Run("bad input", func(t *testing.T) {
		s := s.with(t)
		for kind, lines := range map[errs.Kind]map[string]string{
			errs.Invalid: {
				"network add other 10.89.0.1/16":                   "write 10.89.0.0/16",
				"network add other 198.18.0.0/15":                  "is reserved",
				"network add other 10.89.0.0/16 --announce bgp":    "by table or by hook",
				"run x --network inner --address 10.9.0.1 -- true": "is not in 10.88.0.0/16",
				"run x --network inner --publish 70000 -- true":    "from 1 to 65535",
				"run x --publish 80 -- true":                       "--publish needs --network",
			},
			errs.NotFound: {
				"update web --network none --dry-run": `"none"`,
				"run x --network none -- true":        `"none"`,
			},
			errs.Conflict: {
				"network add other 10.88.4.0/24":                    "10.88.0.0/16",
				"network add inner 10.88.0.0/16 --announce table":   "network inner",
				"network add other 10.77.0.0/16":                    "link eth0 of host alpha",
				"run x --network inner --address 10.88.0.1 -- true": "service web",
				"run x --address 10.88.0.9/16 -- true":              "add --network inner",
				"run x --network inner --publish 7000 -- true":      "service web",
				"run x --network inner --publish 7202 -- true":      "the cluster uses it",
			},
			errs.Refused: {"network add other 10.89.0.0/16 --mtu 9000": "1390"},
		} {
			for line, text := range lines {
				s.refused(kind, line, text)
			}
		}
		file := "workloads:\r\n- {name: first, command: sleep 9}\r\n- {name: second, command: sleep 9, network: inner, publish: [7000]}\r\n"
		fixture.Check(t, os.WriteFile(s.Coordinators[0].Path("/tmp/workloads.yaml"), []byte(file), 0o600))
		s.refused(errs.Conflict, "apply /tmp/workloads.yaml", "line 3: port 7000 is published by service web", "nothing was changed")
		s.drover("network add inner 10.88.0.0/16")
		s.drover("network add vpc 10.99.0.0/31 --announce hook")
		s.refused(errs.Refused, "run x --network vpc --host alpha -- true", "set announce_hook")
	})
}
