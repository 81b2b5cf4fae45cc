package sockets

import (
	"fmt"
	"strings"
	"testing"

	"drover/engine/conns"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

func TestAServersSocketsStayAsTheyWere(t *testing.T) {
	c := newSite(t)
	s := dial(t, c)
	s.keep(t, "udp", "group(SOCK_DGRAM, 7001)")
	s.keep(t, "tcp", "group(SOCK_STREAM, 7001)")
	s.keep(t, "unix", `unix_listener("server")`)
	s.keep(t, "pair", "pair_of(7)")
	s.expect(t, "listener.getsockopt(SOL_SOCKET, SO_PROTOCOL) == IPPROTO_MPTCP", "True")
	check := func(s session, on *cluster.Member, when string) {
		t.Helper()
		t.Log(when)
		s.expect(t, "owners()", "{(33, 33)}")
		s.expect(t, "ip_options()", "{(16, 9, 3)}")
		s.expect(t, "joins(7000)", "True")
		s.expect(t, `chosen(kept["udp"]), chosen(kept["tcp"])`, "([3], [3])")
		s.expect(t, `user_behind(kept["unix"])`, "(33, 33)")
		s.expect(t, `peers(kept["pair"])`, "(b'x', [7, 7])")
		hosttest.Eventually(t, "systemd has taken the service over, and hears it", func() bool {
			s.expect(t, fmt.Sprintf("notify(%q) > 0", "STATUS="+when), "True")
			return fixture.Sh(t, on.Host, "systemctl show -P StatusText server") == when
		})
		if got := fixture.Sh(t, on.Host, "ss -Htln sport = 7000"); !strings.Contains(got, " 321 ") || !strings.Contains(got, "*:7000") {
			t.Errorf("the listener is %s", got)
		}
	}
	check(s, c.Alpha, "at first")

	fixture.Check(t, s.Close()) // a checkpoint's connection could be restored only once
	fixture.AwaitSh(t, c.Alpha.Host, "the connection has ended", `test -z "$(ss -Htn sport = 7000)"`)
	c.Do(t, "checkpoint", "server", "--dir", "/var/tmp/server", "--final-state", "running")
	s = dial(t, c)
	c.Do(t, "protect", "server", "--every", "1h")
	s.expect(t, "listener.getsockopt(SOL_SOCKET, SO_PROTOCOL) == IPPROTO_MPTCP", "True")
	check(s, c.Alpha, "after two dumps")

	c.Move(t, "server", "beta")
	check(s, c.Beta, "after a move by CRIU")

	for range conns.Least {
		dial(t, c).expect(t, "1", "1")
	}
	m := c.Move(t, "server", "alpha")
	if shown := c.Do(t, "show", string(m.ID)); !strings.Contains(shown, "65 moved by drover") {
		t.Errorf("drover has carried no connections:\n%s", shown)
	}
	check(s, c.Alpha, "after a move with carried connections")

	c.Do(t, "stop", "server", "--signal", "KILL")
	c.AwaitState(t, "server", workload.Exited)
	c.Do(t, "recover", "server", "--to", "alpha")
	check(dial(t, c), c.Alpha, "after a recovery")

	for range 2 { // a restore leaves the images as they were
		c.Do(t, "stop", "server", "--signal", "KILL")
		c.AwaitState(t, "server", workload.Exited)
		c.Do(t, "restore", "server", "--dir", "/var/tmp/server", "--host", "alpha")
		check(dial(t, c), c.Alpha, "after a restore")
	}
}

// multipathClient asks once over multipath TCP, and then waits for the end of its connection.
const multipathClient = `echo 1 >/proc/sys/net/mptcp/enabled
setsid timeout 300 python3 -uc '
from socket import *
s = socket(AF_INET, SOCK_STREAM, IPPROTO_MPTCP)
s.connect(("` + address + `", 7000))
s.send(b"s.getsockopt(SOL_SOCKET, SO_PROTOCOL)")
print(s.recv(99))
try: print("got", s.recv(99))
except OSError: print("got an error")
' >/tmp/client.out 2>&1 </dev/null &`

func TestAConnectionWithALayerIsRefusedOrReset(t *testing.T) {
	c := newSite(t)
	s := dial(t, c)
	fixture.Sh(t, c.Client, multipathClient)
	fixture.AwaitSh(t, c.Client, "the client has multipath TCP", "grep 262 /tmp/client.out")

	c.Refuses(t, errs.Refused, []string{"with multipath TCP"}, "migrate", "server", "--to", "beta")
	c.Refuses(t, errs.Refused, []string{"multipath TCP"}, "checkpoint", "server", "--dir", "/var/tmp/server", "--final-state", "running")
	c.Do(t, "protect", "server", "--every", "1h")
	s.expect(t, "len(connections())", "2")

	c.Move(t, "server", "beta", "--reset-connections")
	fixture.AwaitSh(t, c.Client, "the client is told", "grep got /tmp/client.out")
	s.expect(t, "1", "1") // the server has seen the reset by its answer
	s.expect(t, `len(connections()), kept["error"]`, "(1, 'ConnectionResetError')")
}

func TestASocketThatWouldLoseAProtectionStopsEachDump(t *testing.T) {
	c := newSite(t)
	s := dial(t, c)
	c.Do(t, "protect", "server", "--every", "2s")
	for expression, guard := range map[string]string{
		"md5()":   "TCP MD5",
		"ipsec()": "an IPsec policy",
		"with_option(AF_INET, SOCK_DGRAM, IPPROTO_IP, 50, htonl(1))":                            "IP_UNICAST_IF",
		`with_option(AF_INET, SOCK_DGRAM, IPPROTO_IP, IP_OPTIONS, b"\1\1\1\1")`:                 "IP options",
		`with_option(AF_INET6, SOCK_DGRAM, IPPROTO_IPV6, IPV6_PKTINFO, struct.pack("16xi", 1))`: "IPV6_PKTINFO",
	} {
		s.keep(t, "guarded", expression)
		c.Refuses(t, errs.Refused, []string{guard}, "migrate", "server", "--to", "beta", "--reset-connections")
		hosttest.Eventually(t, "a restore point fails for "+guard, func() bool { return strings.Contains(c.Do(t, "show", "server"), guard) })
	}
	s.keep(t, "guarded", "None")
	c.Move(t, "server", "beta")
	s.expect(t, "1", "1")
}

func TestRulesOnTheUserOfASocketNeedADecision(t *testing.T) {
	c := newSite(t)
	fixture.Sh(t, c.Alpha.Host, "nft 'add table inet users; add chain inet users out { type filter hook output priority 0; }; add rule inet users out meta skuid 1234 counter'")
	c.Do(t, "doctor", "server", "--to", "beta")
	for _, rule := range []struct{ add, remove string }{
		{"nft add rule inet users out meta skuid www-data counter", "nft flush table inet users"},
		{"nft 'add rule inet users out meta skgid { 5, 33 } counter'", "nft flush table inet users"},
		{"iptables-nft -A OUTPUT -m owner ! --uid-owner 0", "iptables-nft -F OUTPUT"},
		{"iptables-legacy -A OUTPUT -m owner --uid-owner 30-40", "true"},
	} {
		fixture.Sh(t, c.Alpha.Host, rule.add)
		c.Refuses(t, errs.Refused, []string{"firewall rules match its sockets"}, "migrate", "server", "--to", "beta")
		fixture.Sh(t, c.Alpha.Host, rule.remove)
	}
	c.Do(t, "update", "server", "--accept", "firewall:users")
	c.Move(t, "server", "beta")
}

func TestASocketThatAnotherProgramHasRenamedIsNotReplaced(t *testing.T) {
	c := newSite(t)
	s := dial(t, c)
	s.keep(t, "door", "socket(AF_UNIX)")
	s.expect(t, `kept["door"].bind("/run/lock/door"), kept["door"].listen()`, "(None, None)")
	fixture.Sh(t, c.Beta.Host, `systemd-run --unit other python3 -c '
import os, signal, socket
s = socket.socket(socket.AF_UNIX)
s.bind("/run/lock/new"), s.listen(), os.rename("/run/lock/new", "/run/lock/door"), signal.pause()'`)
	fixture.AwaitSh(t, c.Beta.Host, "the other program listens", "test -S /run/lock/door")
	c.Refuses(t, errs.Refused, []string{"another program here listens at /run/lock/door"}, "migrate", "server", "--to", "beta")
	fixture.Sh(t, c.Beta.Host, "systemctl stop other") // its file stays
	c.Move(t, "server", "beta")
}
