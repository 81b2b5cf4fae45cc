package firewall

import (
	"fmt"
	"strings"

	"pgregory.net/rapid"
)

// drawer draws the script of a host's firewall.
type drawer struct {
	t *rapid.T
	// withUnknown allows matches that this package does not understand.
	withUnknown bool
}

func (d drawer) one(choices ...string) string { return rapid.SampledFrom(choices).Draw(d.t, "choice") }

func (d drawer) upTo(most int, draw func() string, separator string) string {
	var all []string
	for range rapid.IntRange(0, most).Draw(d.t, "count") {
		all = append(all, draw())
	}
	return strings.Join(all, separator)
}

func (d drawer) firewall() string {
	return d.upTo(2, func() string {
		switch kind := d.one("nft", "nft", "nft", "-nft", "-legacy"); kind {
		case "nft":
			return d.table()
		default:
			return d.iptables(d.one("iptables", "ip6tables") + kind)
		}
	}, "\n")
}

func (d drawer) network(v6 bool) string {
	if v6 {
		return d.one("fd77::100", "fd77::/64", "fd77::/119", "2001:db8::/32", "2001:db8::/48", "fc00::/7", "fd78::100")
	}
	return d.one("10.77.0.100", "10.77.0.100/31", "10.77.0.0/24", "10.77.0.128/25", "10.0.0.0/8", "192.0.2.0/25", "192.0.2.200")
}

func (d drawer) table() string {
	hook := d.one("input", "input", "input", "prerouting", "output", "ingress device eth0")
	base := fmt.Sprintf("type filter hook %s priority %s; policy %s", hook, d.one("0", "10", "-150", "-300"), d.one("accept", "drop"))
	rules := func(most int, to ...string) string {
		return d.upTo(most, func() string { return d.rule(hook, to) }, "\n")
	}
	first := ""
	if !strings.HasPrefix(hook, "ingress") {
		first = d.one("", "ct state established,related accept", "ct state vmap { established : accept, invalid : drop }", "meta l4proto udp accept")
	}
	name := d.one("a", "b", "c")
	return fmt.Sprintf(`nft -f - <<'END'
destroy table inet %s
table inet %[1]s {
set friends { type ipv4_addr; flags interval; elements = { 10.77.0.101-10.77.0.210, 192.0.2.1, 200.0.0.0-255.255.255.255 } }
set pairs { type ipv4_addr . inet_service; flags interval; elements = { 10.77.0.0/25 . 1-100, 192.0.2.0/24 . 5432 } }
set knocked { type ipv4_addr; flags timeout; }
chain last {
%s
}
chain next {
%s
}
chain base {
%s
%s
%s
}
}
END`, name, rules(2), rules(3, "last"), base, first, rules(5, "next", "last"))
}

func (d drawer) rule(hook string, chains []string) string {
	verdicts := []string{"accept", "accept", "drop", "drop", "return"}
	for _, c := range chains {
		verdicts = append(verdicts, "jump "+c, "goto "+c)
	}
	verdict := func() string { return d.one(verdicts...) }
	client, server, link := "s", "d", "iif"
	if hook == "output" {
		client, server, link = "d", "s", "oif"
	}
	not := func() string { return d.one("", "", "!= ") }
	protocol, ip := d.one("tcp", "tcp", "udp", "th"), d.one("ip", "ip", "ip6")
	addresses := map[string][]string{
		"ip": {
			"@friends", "10.77.0.101-192.0.2.1", "{ 10.77.0.100, 192.0.2.128/25 }", "{ 10.77.0.200, 10.78.0.100 }", d.network(false), d.network(false),
		},
		"ip6": {"{ fd77::100, 2001:db8:1::/48 }", "fd77::101-fd78::100", d.network(true), d.network(true)},
	}
	matches := []string{
		d.one("", "", link+"name "+not()+d.one("eth0", "eth1", "lo", `"eth*"`, "{ eth1, wg0 }"), link+" "+not()+d.one("lo", "eth1")),
		d.one("", fmt.Sprintf("%s %saddr %s%s", ip, client, not(), d.one(addresses[ip]...))),
		d.one("", "", "", fmt.Sprintf("%s %saddr %s%s", ip, server, not(), map[string]string{"ip": "10.77.0.50", "ip6": "fd77::50"}[ip])),
		d.one("", fmt.Sprintf("%s %sport %s", protocol, server, d.one("80", "5432", "!= 80", "53", "{ 53, 80 }", "1-1023", "> 80", "{ 22, 5000-6000 }"))),
	}
	others := []string{"", "", "", "", "counter", "meta mark 1", "meta mark & 3 != 0", "limit rate 100000/second burst 1000 packets"}
	if !strings.HasPrefix(hook, "ingress") {
		others = append(others, "ct state new", "ct state != established", "ct mark 2", "ct original proto-dst 80", "meta pkttype host")
	}
	if protocol == "tcp" {
		others = append(others, "tcp flags & (syn | ack) == syn")
	}
	if d.withUnknown {
		others = append(others, "meta length < 1000", "meta length > 1000", fmt.Sprintf("%s %sport 1024-65535", protocol, client))
	}
	ends := []string{verdict(), verdict(), verdict(), verdict(), "meta mark set 1", "log", fmt.Sprintf("%sname vmap { eth0 : %s, eth1 : %s }", link, verdict(), verdict())}
	if ip == "ip" {
		ends = append(ends,
			fmt.Sprintf("ip %saddr . %s %sport %s@pairs %s", client, protocol, server, not(), verdict()),
			fmt.Sprintf("ip %saddr vmap { 10.77.0.0/25 : %s, 192.0.2.1 : %s, * : %s }", client, verdict(), verdict(), verdict()),
			fmt.Sprintf("ip %saddr . %s %sport vmap { 10.77.0.100 . 80 : %s, 192.0.2.1 . 53 : %s }", client, protocol, server, verdict(), verdict()),
			fmt.Sprintf("ip %saddr @knocked drop", client))
		if d.withUnknown {
			ends = append(ends, fmt.Sprintf("ip %saddr @knocked accept", client))
		}
	}
	if hook == "input" {
		ends = append(ends, "reject", "ct mark set 2", "fib daddr type local "+verdict(), "fib saddr . iif oif missing drop")
	}
	other := d.one(others...)
	if strings.HasPrefix(other, "ct original") {
		other = "meta l4proto " + strings.Replace(protocol, "th", "tcp", 1) + " " + other
	}
	return strings.Join(matches, " ") + " " + other + " " + d.one(ends...)
}

func (d drawer) iptables(program string) string {
	v6 := strings.HasPrefix(program, "ip6")
	rules := func(chain string, most int, to ...string) string {
		return d.upTo(most, func() string { return "-A " + chain + " " + d.entry(v6, to) + "\n" }, "")
	}
	first := d.one("", "-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n", "-A INPUT -m state --state ESTABLISHED -j ACCEPT\n")
	output := d.one("", "", "", "-A OUTPUT -p tcp --sport 80 -j DROP\n", "-A OUTPUT -o eth1 -p tcp -m conntrack --ctdir REPLY -j REJECT\n")
	return fmt.Sprintf("%s-restore <<'END'\n*filter\n:INPUT %s\n:next -\n:last -\n%s%s%s%s%sCOMMIT\nEND",
		program, d.one("ACCEPT", "DROP"), first, rules("INPUT", 5, "next", "last"), rules("next", 3, "last"), rules("last", 2), output)
}

func (d drawer) entry(v6 bool, chains []string) string {
	targets := []string{"-j ACCEPT", "-j ACCEPT", "-j DROP", "-j REJECT", "-j RETURN", "-j MARK --set-mark 1", ""}
	for _, c := range chains {
		targets = append(targets, "-j "+c, "-g "+c)
	}
	not := func() string { return d.one("", "", "! ") }
	service, span := "10.77.0.50", "10.77.0.101-192.0.2.1"
	if v6 {
		service, span = "fd77::50", "fd77::101-fd78::100"
	}
	protocol := d.one("-p tcp ", "-p tcp ", "-p udp ")
	others := []string{
		"", "", "", "-m conntrack " + not() + "--ctstate NEW", "-m addrtype " + not() + "--dst-type LOCAL", "-m comment --comment x", "-m mark --mark 1",
		"-m conntrack " + not() + "--ctorigsrc " + d.network(v6), "-m conntrack --ctorigdstport 50:100", "-m limit --limit 10000/s --limit-burst 1000",
	}
	if d.withUnknown {
		others = append(others, "-m length --length 0:1000", "-m length --length 1000:2000")
	}
	return strings.Join([]string{
		d.one("", "", not()+"-i "+d.one("eth0", "eth1", "lo", "eth+")),
		d.one("", not()+"-s "+d.network(v6), not()+"-s "+d.network(v6), "-m iprange "+not()+"--src-range "+span),
		d.one("", "", "", not()+"-d "+service),
		d.one("", "! -p tcp", "-p tcp --syn", protocol+not()+"--dport "+d.one("80", "53", "5432", "1:1023"), protocol+"-m multiport "+not()+"--dports 22,50:80"),
		d.one(others...), d.one(targets...),
	}, " ")
}
