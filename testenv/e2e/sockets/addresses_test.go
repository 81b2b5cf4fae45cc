package sockets

import (
	"fmt"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
	"drover/testenv/rootfs"
)

// addressOf returns a host's first address on eth0 that `ip address` selects with the words.
func addressOf(t *testing.T, m *cluster.Member, selection string) string {
	t.Helper()
	prefix := strings.Fields(fixture.Sh(t, m.Host, "ip -br "+selection+" dev eth0"))[2]
	addr, _, _ := strings.Cut(prefix, "/")
	return addr
}

func TestSocketsAtTheHostsAddressesGetTheTargets(t *testing.T) {
	c := newSite(t)
	s := dial(t, c)
	alpha, beta := addressOf(t, c.Alpha, "-4 address show"), addressOf(t, c.Beta, "-4 address show")
	const ofAnother = "10.77.0.51"
	fixture.Sh(t, c.Alpha.Host, "ip address add "+ofAnother+"/24 dev eth0")

	s.keep(t, "sockets", fmt.Sprintf("bound(SOCK_STREAM, %q, 7123)", alpha))
	c.Refuses(t, errs.Refused, []string{"it listens on " + alpha}, "migrate", "server", "--to", "beta")

	s.keep(t, "sockets", fmt.Sprintf(`like_ntpd("0.0.0.0", "127.0.0.1", %q, %q, %q, "10.77.0.255")`, alpha, address, ofAnother))
	for _, to := range []struct{ name, address string }{{"beta", beta}, {"alpha", alpha}} {
		c.Move(t, "server", to.name)
		s.expect(t, `addresses(kept["sockets"])`, strings.Join([]string{"0.0.0.0 127.0.0.1", to.address, address, ofAnother, "10.77.0.255"}, " "))
	}
}

// lookUp asks each address in its arguments for the server's version, over UDP and TCP.
const lookUp = `python3 -c '
import socket, sys
query = b"id\0\0\0\1\0\0\0\0\0\0\7version\4bind\0\0\20\0\3"
for host in sys.argv[1:]:
    for family, kind, _, _, at in socket.getaddrinfo(host, 53)[:2]:
        s = socket.socket(family, kind)
        s.settimeout(2)
        s.connect(at)
        s.send(query if kind == socket.SOCK_DGRAM else len(query).to_bytes(2) + query)
        assert b"Debian" in s.recv(512), at
' `

func TestBind9AnswersAtEachAddressOfItsNewHost(t *testing.T) {
	c := fixture.New(t, cluster.Options{Systemd: true, With: []string{rootfs.WebServer}})
	c.AddClient(t, "10.77.0.40/24")
	fixture.Sh(t, c.Client, "ip address add fd77::40/64 dev eth0 nodad")
	for i, m := range c.Workers {
		fixture.Sh(t, m.Host, fmt.Sprintf("ip address add fd77::%d/64 dev eth0 nodad", i+1))
		fixture.Sh(t, m.Host, `systemctl disable --now named
rm -f /var/cache/bind/*
sed -i 's/dnssec-validation .*//; s/^options {/& recursion no; dnssec-validation no;/' /etc/bind/named.conf.options # there is no internet`)
	}
	fixture.Sh(t, c.Alpha.Host, "systemctl enable --now named")
	c.Do(t, "adopt", "named", "--unit", "named", "--host", "alpha", "--address", address+"/24")
	c.Do(t, "prepare", "beta")
	answers := func(m *cluster.Member) {
		t.Helper()
		all := []string{
			address, addressOf(t, m, "-4 address show"), addressOf(t, m, "-6 address show scope global"), addressOf(t, m, "-6 address show scope link") + "%eth0",
		}
		fixture.AwaitSh(t, c.Client, "named answers on "+m.Name, lookUp+strings.Join(all, " "))
	}
	answers(c.Alpha)
	for _, to := range []*cluster.Member{c.Beta, c.Alpha} {
		c.Move(t, "named", to.Name)
		answers(to)
		fixture.Sh(t, to.Host, "rndc scan && systemctl reload named") // it now learns of the addresses
		answers(to)
	}
	c.Move(t, "named", "beta", "--mode", "cold")
	answers(c.Beta)
}
