package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"drover/testenv/testseed/property"
)

func input(rules ...string) string {
	return "nft -f - <<'END'\ntable inet site {\nchain input {\ntype filter hook input priority 0\n" + strings.Join(rules, "\n") + "\n}\n}\nEND\n"
}

// kindsOf names what the differences at port 80 are.
func kindsOf(all []Difference) string {
	var kinds []string
	for _, d := range all {
		for kind, is := range map[string]bool{"close": d.MustClose, "shut": len(d.ShutOut) > 0, "unsure": len(d.Unsure) > 0, "detour": len(d.Detours) > 0} {
			if is && d.Port == 80 {
				kinds = append(kinds, kind)
			}
		}
	}
	slices.Sort(kinds)
	return strings.Join(slices.Compact(kinds), " ")
}

func blocklist(first int) string {
	var all []string
	for i := first; i < first+maxRanges+1; i++ {
		all = append(all, fmt.Sprintf("11.%d.%d.1", i/256, i%256))
	}
	return input("ip saddr { " + strings.Join(all, ", ") + " } drop")
}

func TestWhatTwoFirewallsDifferIn(t *testing.T) {
	const (
		banned = "iptables -N f2b-web; iptables -A f2b-web -s 192.0.2.1 -j REJECT; iptables -A INPUT -p tcp --dport 80 -j f2b-web\n" +
			"nft 'add table inet f2b-table; add chain inet f2b-table f2b-chain { type filter hook input priority -1; }; add rule inet f2b-table f2b-chain ip saddr 192.0.2.9 reject'"
		limited = "iptables -A INPUT -p tcp --dport 80 -m recent --set; iptables -A INPUT -p tcp --dport 80 -m recent --update --seconds 30 --hitcount 6 -j DROP\n" +
			"iptables -A INPUT -p tcp -m connlimit --connlimit-above 9 -j DROP; iptables -A INPUT -m hashlimit --hashlimit-above 9/s --hashlimit-name a -j DROP"
		redirect       = "nft 'add table ip n; add chain ip n in { type nat hook prerouting priority dstnat; }; add rule ip n in tcp dport 8080 redirect to 80'\n"
		legacyRedirect = "iptables-legacy -t nat -A PREROUTING -p tcp --dport 8080 -j REDIRECT --to-ports 80\n"
	)
	byMAC, other := input("tcp dport 80 ether saddr != 2:0:0:0:0:9 drop"), input("tcp dport 80 ether saddr != 2:0:0:0:0:8 drop")
	s := newSite(t)
	for _, c := range []struct{ name, source, target, want string }{
		{"the source's bans are not carried", banned, "", ""},
		{"the target's bans shut nobody out", "", banned, ""},
		{"limits are each host's own", limited, input("tcp dport 80 limit rate over 5/second drop", "tcp dport 80 meter m { ip saddr ct count over 9 } drop"), ""},
		{"an unknown rule of the source", byMAC, "", "unsure"},
		{"an unknown rule of the target", "", byMAC, "shut"},
		{"the same unknown rule", byMAC, byMAC + input("udp dport 53 drop"), ""},
		{"another unknown rule", byMAC, other, "unsure"},
		{"an unknown rule on another port", input("tcp dport 22 ether saddr 2:0:0:0:0:9 drop"), "", ""},
		{"an unknown rule that decides nothing", input("ether saddr 2:0:0:0:0:9 accept"), "", ""},
		{"a port that is open for some minutes", "nft 'add table inet site; add set inet site k { type ipv4_addr; flags timeout; }'\n" + input("ip saddr @k accept", "tcp dport 80 drop"), "", "close unsure"},
		{"a dormant table", input("drop") + "nft 'add table inet site { flags dormant; }'", "", ""},
		{"a redirect stays behind", redirect, "", "detour"},
		{"a redirect of the other protocol", strings.Replace(redirect, "tcp", "udp", 1), "", ""},
		{"one of iptables", "iptables -t nat -A PREROUTING -p udp --dport 8080 -j REDIRECT --to-ports 80", "", ""},
		{"a redirect of both protocols", strings.Replace(redirect, "tcp dport", "meta l4proto { tcp, udp } th dport", 1), "", "detour"},
		{"the same redirect", redirect, redirect, ""},
		{"a redirect would evade a closure", redirect + input("ip saddr 192.0.2.1 drop"), redirect, "close detour"},
		{"the same long list", blocklist(0), blocklist(0), ""},
		{"another long list", blocklist(0), blocklist(1), "unsure"},
		{"a redirect of iptables-legacy", legacyRedirect, "", "detour"}, // last, since it is not cleared
	} {
		s.set(s.source, netip.Addr{}, c.source)
		s.set(s.target, netip.Addr{}, c.target)
		all := s.read(s.target).Compare(t.Context(), s.survey(s.source, serviceAt(netip.Addr{}), nil), nil)
		if got := kindsOf(all); got != c.want {
			t.Errorf("%s: the differences are %q, not %q", c.name, got, c.want)
		}
	}
}

func TestATranslationInATableForBothIPVersionsConcernsOne(t *testing.T) {
	s, container := newSite(t), serviceAt(netip.Addr{})
	container.IsContainer = true
	s.set(s.source, netip.Addr{}, `nft 'add table inet n; add chain inet n in { type nat hook prerouting priority dstnat; }
		add rule inet n in tcp dport 80 dnat ip to 10.78.0.100:8080'`)
	for _, r := range s.survey(s.source, container, nil).Doors {
		if isTranslated := r.Forward != nil; isTranslated != (r.Port == 80 && !r.V6) {
			t.Errorf("%+v is translated: %t", r.Door, isTranslated)
		}
	}
}

func TestAProbeFindsWhatTheRulesDoNotShowAndNothingAnswersIt(t *testing.T) {
	s := newSite(t)
	a := s.survey(s.source, serviceAt(netip.Addr{}), nil)
	s.set(s.target, netip.Addr{}, input("tcp dport 22 drop"))
	read := s.read(s.target)
	shell(t, s.target.Host, input("tcp dport 80 reject with tcp reset", "udp dport 53 reject")+`nft 'add chain inet site out { type filter hook postrouting priority 0; }
		add rule inet site out tcp flags rst counter; add rule inet site out icmp type destination-unreachable counter
		add rule inet site out icmpv6 type destination-unreachable counter'`)
	var trials []Trial
	within(t, s.target.Host, func() (err error) {
		trials, err = read.Try(t.Context(), a)
		return err
	})
	for _, trial := range trials {
		if trial.Passed != (trial.Port == 5432) {
			t.Errorf("%+v", trial)
		}
	}
	if len(trials) != 2*len(servedPorts) || len(s.target.take()) > 0 {
		t.Errorf("not each port is tried, or a probe has reached a socket: %+v", trials)
	}
	shell(t, s.target.Host, `nft list ruleset; ip link; [ $(nft list chain inet site out | grep -c 'packets 0 ') = 3 ]; ! (nft list tables; ip link) | grep drover`)
}

func TestAProbeToADoorBehindALinkMeetsOnlyWhatComesBeforeRouting(t *testing.T) {
	s := newSite(t)
	s.set(s.target, netip.Addr{}, input("drop"))
	shell(t, s.target.Host, `ip link add sink type veth; tc qdisc add dev eth0 ingress
		tc filter add dev eth0 ingress protocol ip u32 match ip dport 80 0xffff action mirred egress redirect dev sink`)
	var a Access
	for _, p := range servedPorts {
		to := &Forward{To: netip.AddrPortFrom(at("172.17.0.2"), p.Number), Link: "docker0"}
		a.Doors = append(a.Doors, Reach{Door: Door{Port: p.Number, UDP: p.UDP, Forward: to}})
	}
	var trials []Trial
	read := s.read(s.target)
	within(t, s.target.Host, func() (err error) {
		trials, err = read.Try(t.Context(), a)
		return err
	})
	for _, trial := range trials {
		if trial.Passed != (trial.Port != 80) {
			t.Errorf("%+v", trial)
		}
	}
	if len(trials) != len(servedPorts) || len(s.target.take()) > 0 {
		t.Errorf("not each port is tried, or a probe has reached a socket: %+v", trials)
	}
}

func TestAGuardOutlastsAFlushAndLetsAnswersIn(t *testing.T) {
	s, closed := newSite(t), clientsIn(netip.MustParsePrefix("192.0.2.0/24"))
	for i := range maxRanges - 1 {
		closed = append(closed, clientsAt(netip.AddrFrom4([4]byte{200, byte(i / 256), byte(i), 1}))...)
	}
	var g Guard
	defer g.Close()
	within(t, s.target.Host, func() error {
		return g.Set(Closures{"db": {{Door: Door{Port: 80}, Clients: closed}, {Door: Door{Port: 53, UDP: true}, Clients: closed}}})
	})
	shell(t, s.target.Host, "nft flush ruleset")
	all := attemptsAt(netip.Addr{})
	isOpen := func(a attempt) bool { return a.port.Number == 5432 || !closed.Has(a.addr) }
	got := s.reached(s.target, all, isOpen)
	for _, a := range all {
		if got[a] != isOpen(a) {
			t.Errorf("%s gets in: %t", a, got[a])
		}
	}

	asked := attempt{caller: caller{at("192.0.2.1"), 0}, port: Port{53, true}}
	must(t, unix.Sendto(s.target.sockets[asked.port], []byte("?"), 0, &unix.SockaddrInet6{Addr: asked.addr.As16(), Port: s.sourcePort + 1}))
	if !s.reached(s.target, []attempt{asked}, func(attempt) bool { return true })[asked] {
		t.Error("the answer to the service's own datagram is dropped")
	}
	within(t, s.target.Host, func() error {
		if g.IsIntact() {
			t.Error("the flush has not been noticed")
		}
		return g.Set(nil)
	})
	shell(t, s.target.Host, "! nft list tables | grep drover")
}

func TestSetsOfClientsAgreeWithTheirMembers(t *testing.T) {
	var addresses []netip.Addr
	for _, first := range []string{"0.0.0.0", "255.255.255.252", "::"} {
		for a, i := at(first), 0; i < 4; a, i = a.Next(), i+1 {
			addresses = append(addresses, a)
		}
	}
	members := rapid.SliceOf(rapid.SampledFrom(addresses))
	property.Check(t, func(r *rapid.T) {
		x, y := members.Draw(r, "x"), members.Draw(r, "y")
		those := func(is func(inX, inY bool) bool) Clients {
			return clientsAt(slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool { return !is(slices.Contains(x, a), slices.Contains(y, a)) })...)
		}
		a, b := clientsAt(x...), clientsAt(y...)
		for name, pair := range map[string][2]Clients{
			"union":    {a.Union(b), those(func(inX, inY bool) bool { return inX || inY })},
			"within":   {a.Within(b), those(func(inX, inY bool) bool { return inX && inY })},
			"minus":    {a.Minus(b), those(func(inX, inY bool) bool { return inX && !inY })},
			"prefixes": {clientsIn(a.prefixes()...), a},
		} {
			if !slices.Equal(pair[0], pair[1]) {
				r.Errorf("%s: %v, not %v", name, []Range(pair[0]), []Range(pair[1]))
			}
		}
	})
}
