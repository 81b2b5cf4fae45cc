package networks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"drover/internal/model/reason"
	"drover/testenv/bench/sample"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/internal/fixture"
)

// newSegment returns a site whose hosts share a subnet. Its client is the coordinator's host.
func newSegment(t testing.TB) *site {
	t.Helper()
	c := fixture.New(t, cluster.Options{})
	c.Install(t, "./testenv/victims/traffic")
	c.Client = c.Coordinators[0].Host
	return &site{c, t}
}

// adopt starts a server in a host's own network, and adopts it.
func (s *site) adopt(name, on string, port int, flags string) {
	s.t.Helper()
	h := s.Member(s.t, on).Host
	pid := fixture.Sh(s.t, h, fmt.Sprintf("cd /; setsid %s -listen :%d </dev/null >/dev/null 2>&1 & echo $!", traffic, port))
	s.holds(h, name+" listens", fmt.Sprintf("ss -ltn | grep -q :%d", port))
	s.drover(fmt.Sprintf("adopt %s --host %s --pid %s %s", name, on, strings.TrimSpace(pid), flags))
}

// tools are functions for the scripts below. link prints the host's link to a workload of a cluster network, inside runs
// a command in a workload's namespace, and drops asks whether a table has rules that drop in one of its chains.
const tools = `
link() { ip -o link | sed -n "s/^[0-9]*: \([^@]*\)@.* alias $1\$/\1/p"; }
inside() { w=$1; shift; nsenter --net=/run/drover/netns/$w "$@"; }
drops() { nft list chain "$@" | grep -q drop; }
`

// holds waits until a script succeeds.
func (s *site) holds(h *host.Host, what, script string) {
	s.t.Helper()
	fixture.AwaitSh(s.t, h, what, tools+script)
}

// removal is something that other software removes on alpha. there is a script that succeeds while it exists.
type removal struct{ what, remove, there string }

// The tables of the fences around 10.77.0.62 to 10.77.0.64.
const staleFence, staleOwnFence, movingFence = "drover-fence-0a4d003e", "drover-fence-0a4d003f", "drover-fence-0a4d0040"

// settled lists what furnish leaves on alpha.
var settled = []removal{
	{"all tables", "nft flush ruleset", "drops inet " + staleFence + " in; drops ip drover-networks closed"},
	{"a stale copy's fence against ARP", "nft delete table arp " + staleFence, "drops arp " + staleFence + " in"},
	{"a chain of that fence", "nft flush chain inet " + staleFence + " out", "drops inet " + staleFence + " out"},
	{"a stale copy's fence in its namespace", "inside stale-own nft flush ruleset", "inside stale-own nft list table inet " + staleOwnFence},
	{"the absence of a stale copy's address", "ip address add 10.77.0.62/24 dev eth0", "test -z \"$(ip address show to 10.77.0.62)\""},
	{"the absence of a fence", "nft add table inet drover-fence-0a4d003d", "! nft list table inet drover-fence-0a4d003d"},
	{"the rules that hold output", "inside web nft delete table inet drover-plug", "inside web nft list table inet drover-plug"},
	{"an address that the host holds", "ip address del 10.77.0.61/24 dev eth0", "ip address show to 10.77.0.61 | grep -q ."},
	{"the route to a macvlan", "ip route del 10.77.0.60", "ip route show 10.77.0.60 | grep -q drover"},
	{"a macvlan", "inside own ip link del eth0; ip route del 10.77.0.60", "inside own ip address show eth0 | grep -q 10.77.0.60; ip route show 10.77.0.60 | grep -q drover"},
	{"the link to a macvlan", "inside own ip link del drover-host", "ip route show 10.77.0.60 | grep -q drover"},
	{"a chain of the networks", "nft flush chain ip drover-networks closed", "drops ip drover-networks closed"},
	{"the published ports", "nft flush map ip drover-networks published", "nft list map ip drover-networks published | grep -q 7000"},
	{"the WireGuard link", "inside network.tunnel ip link del drover-wg", "inside network.tunnel ip address show drover-wg | grep -q 198.19"},
	{"the route to another host's workload", "ip route del 172.16.128.3 metric 20", "ip route show 172.16.128.3 | grep -q 'metric 20'"},
	{"the route to a workload here", "ip route del 172.16.128.1 metric 10", "ip route show 172.16.128.1 | grep -q 'metric 10'"},
	{"the route to a range", "ip route del 172.16.128.0/20", "ip route show 172.16.128.0/20 | grep -q unreachable"},
	{"the announced routes", "ip route flush table 7204", "ip route show table 7204 | grep -q 192.0.2.1"},
	{"a routing rule", "ip rule del pref 90", "test $(ip rule show pref 90 | wc -l) = 3"},
	{"the forwarding", "echo 0 > /proc/sys/net/ipv4/ip_forward", "grep -q 1 /proc/sys/net/ipv4/ip_forward"},
	{"the tunnel's address", "ip address flush dev drover-vx", "ip address show drover-vx | grep -q 198.19"},
	{"the tunnel's neighbours", "ip neigh flush dev drover-vx nud permanent", "ip neigh show dev drover-vx | grep -q PERMANENT"},
	{"the tunnel", "ip link del drover-vx", "ip route show 172.16.128.3 | grep -q drover-vx"},
	{"a link that is up", "ip link set $(link dc) down", "ip neigh show dev $(link dc) | grep -q PERMANENT"},
	{"a held address in a network", "ip address flush dev $(link held-in)i", "ip address show to 172.16.128.2 | grep -q ."},
	{
		"a workload's link, with the fence of its lease", `grep -o '"on_link":[0-9]*,*' /run/drover/leases/web.json > /tmp/was; ip link del $(link web)`,
		"ip route show 172.16.128.1 | grep -q 'metric 10'; ! grep -qFf /tmp/was /run/drover/leases/web.json",
	},
}

// furnish gives alpha a workload with each kind of address, and a stale copy of three that have moved to beta.
func (s *site) furnish() {
	s.drover("network add inner 172.16.128.0/20")
	s.drover("network add dc 192.0.2.0/24 --announce table")
	s.run("web", "--host alpha --network inner --publish 7000")
	s.run("dc", "--host alpha --network dc")
	s.run("own", "--host alpha --address 10.77.0.60/24")
	s.adopt("held", "alpha", 7001, "--address 10.77.0.61/24")
	s.adopt("held-in", "alpha", 7002, "--network inner")
	s.adopt("stale-in", "alpha", 7003, "--network inner")
	s.adopt("stale", "alpha", 7004, "--address 10.77.0.62/24")
	s.run("stale-own", "--host alpha --address 10.77.0.63/24")
	for _, name := range []string{"stale-in", "stale", "stale-own"} {
		s.Move(s.t, name, "beta", "--source-final-state", "stopped", "--policy", "must-move", "--probation", "100ms")
	}
	s.drover("protect web --every 1h --to beta --auto --lease 5m --hold-output")
	s.holds(s.Alpha.Host, "web has its lease", "grep -q on_link /run/drover/leases/web.json")
}

// remove removes one thing, and returns how long it was gone.
func (s *site) remove(r removal) time.Duration {
	s.t.Helper()
	alpha := s.Alpha.Host
	if !strings.Contains(r.remove, "/tmp/was") {
		s.holds(alpha, r.what+" exists", r.there)
	}
	// One script, so that the time is not that of the test's polling.
	out := fixture.Sh(s.t, alpha, fmt.Sprintf("%s%s\nbegan=$(date +%%s%%N)\nfor _ in $(seq 1200); do\nif sh -ec \"$(cat <<'END'\n%s%s\nEND\n)\" >/dev/null 2>&1; then echo $(($(date +%%s%%N) - began))ns; exit; fi\nsleep 0.1\ndone",
		tools, r.remove, tools, r.there))
	gone, err := time.ParseDuration(strings.TrimSpace(out))
	if err != nil {
		s.t.Fatalf("%s does not come back: %s", r.what, out)
	}
	return gone
}

// whileMoving calls f with the fence of a live move to alpha, and then with the barrier of a cold one.
func (s *site) whileMoving(f func(removal)) {
	alpha, beta := s.Alpha.Host, s.Beta.Host
	s.adopt("moving", "beta", 7005, "--address 10.77.0.64/24")
	s.drover("migrate moving --to alpha --bandwidth 100B --compression none --detach")
	s.holds(alpha, "the target has the address", "ip address show to 10.77.0.64 | grep -q .")
	f(removal{"the fence of a move", "nft flush ruleset", "drops inet " + movingFence + " in"})
	s.drover("abort moving")
	s.holds(alpha, "the fence has gone", "! nft list tables | grep -q "+movingFence)

	// On alpha it serves at once, but lacks its second port until the file is there.
	script := "printf '#!/bin/sh\\n" + traffic + " -listen :7006 &\\nuntil [ -e /run/ready ]; do sleep 0.2; done\\nexec " + traffic + " -listen :7007\\n' > /usr/local/bin/slow; chmod +x /usr/local/bin/slow"
	fixture.Sh(s.t, alpha, script)
	fixture.Sh(s.t, beta, script+"; touch /run/ready")
	s.drover("run slow --host beta -- /usr/local/bin/slow")
	s.reach(s.Client, s.door("beta", 7006))
	s.reach(s.Client, s.door("beta", 7007))
	s.drover("migrate slow --to alpha --mode cold --freeze-deadline 10m --leave-clients --detach")
	s.holds(alpha, "the program starts", "ss -ltn | grep -q :7006")
	f(removal{"the barrier of a cold move", "nft flush ruleset", "drops inet drover-starting-slow in"})
	fixture.Sh(s.t, alpha, "touch /run/ready")
	s.reach(s.Client, s.door("alpha", 7006))
}

// silent fails the test if alpha answers the client at an address, with or without a server at the port.
func (s *site) silent(at string) {
	s.t.Helper()
	address, _, _ := strings.Cut(at, ":")
	mac := strings.TrimSpace(fixture.Sh(s.t, s.Alpha.Host, "ip -br link show eth0 | awk '{print $3}'"))
	fixture.Sh(s.t, s.Client, "ip neigh replace "+address+" lladdr "+mac+" dev eth0")
	s.unreached(s.Client, at)
	fixture.Sh(s.t, s.Client, "ip neigh del "+address+" dev eth0")
}

// unreached fails the test if a connection is accepted or refused.
func (s *site) unreached(from *host.Host, at string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 500*time.Millisecond)
	defer cancel()
	if c, err := from.Dial(ctx, "tcp", at); err == nil {
		c.Close()
		s.t.Errorf("%s is connected to %s", from.Name, at)
	} else if errors.Is(err, syscall.ECONNREFUSED) {
		s.t.Errorf("%s gets a reset from %s", from.Name, at)
	}
}

func TestWhatOtherSoftwareRemovesComesBack(t *testing.T) {
	s := newSegment(t)
	alpha, beta := s.Alpha, s.Beta.Host
	s.furnish()
	allServe := func() {
		t.Helper()
		for _, at := range []string{"10.77.0.60:7000", "10.77.0.61:7001", "10.77.0.62:7004", "10.77.0.63:7000", s.door("alpha", 7000)} {
			s.reach(s.Client, at)
		}
		for _, at := range []string{"10.77.0.60:7000", "172.16.128.1:7000", "172.16.128.2:7002", "172.16.128.3:7003", "192.0.2.1:7000"} {
			s.reach(alpha.Host, at)
			s.reach(beta, at)
		}
	}
	allServe()
	for _, r := range settled {
		s.remove(r)
	}
	allServe()
	s.AwaitNoProblem(t, reason.RepairFailed, "")

	t.Run("a move's fence and barrier hold before they are repaired", func(t *testing.T) {
		s := s.with(t)
		at := []string{"10.77.0.64:7005", s.door("alpha", 7006)}
		s.whileMoving(func(r removal) {
			fixture.Sh(t, alpha.Host, fmt.Sprintf("kill -STOP %d; %s", alpha.Daemon.Pid, r.remove))
			s.silent(at[0])
			fixture.Sh(t, alpha.Host, fmt.Sprintf("kill -CONT %d", alpha.Daemon.Pid))
			at = at[1:]
			s.remove(r)
		})
	})
	t.Run("a stale copy needs neither its fence nor a worker", func(t *testing.T) {
		s := s.with(t)
		fixture.Check(t, alpha.Daemon.Kill(t.Context()))
		fixture.Sh(t, alpha.Host, "nft flush ruleset; echo 0 > /proc/sys/net/ipv4/ip_forward")
		s.silent("10.77.0.62:7004")
		fixture.Sh(t, alpha.Host, "ip address add 10.77.0.62/24 dev eth0") // as an earlier release leaves it
		fixture.Check(t, alpha.Restart(t.Context()))
		s.holds(alpha.Host, "the next worker hides it", "drops inet "+staleFence+" in; test -z \"$(ip address show to 10.77.0.62)\"")
		allServe()
	})
	t.Run("a stale copy that goes on has its address again", func(t *testing.T) {
		s := s.with(t)
		for name, at := range map[string]string{"stale": "10.77.0.62:7004", "stale-in": "172.16.128.3:7003"} {
			s.drover("stop " + name)
			s.drover("continue " + name + " --host alpha --force")
			s.reach(beta, at)
		}
	})
	t.Run("an address that another machine has taken is reported", func(t *testing.T) {
		s := s.with(t)
		fixture.Sh(t, s.Client, "ip address add 10.77.0.61/24 dev eth0")
		fixture.Sh(t, alpha.Host, "ip address del 10.77.0.61/24 dev eth0")
		s.AwaitProblem(t, reason.RepairFailed, "")
		fixture.Sh(t, alpha.Host, `test -z "$(ip address show to 10.77.0.61)"`)
		fixture.Sh(t, s.Client, "ip address del 10.77.0.61/24 dev eth0")
		s.AwaitNoProblem(t, reason.RepairFailed, "")
		s.reach(s.Client, "10.77.0.61:7001")
	})
}

// BenchmarkRepairs removes each thing in turn, and reports the longest and the median time until it is back.
func BenchmarkRepairs(b *testing.B) {
	s := newSegment(b)
	s.furnish()
	var gone []float64
	measure := func(r removal) {
		gone = append(gone, float64(s.remove(r).Milliseconds()))
		b.Logf("%s: %.0f ms", r.what, gone[len(gone)-1])
	}
	s.whileMoving(measure)
	for b.Loop() {
		for _, r := range settled {
			measure(r)
		}
	}
	sample.Print("Repairs: unnoticed", "ms", gone...)
	b.ReportMetric(0, "ns/op")
}
