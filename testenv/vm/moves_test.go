package vm_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"drover/coordinator/api"
	"drover/engine/conns"
	"drover/internal/model/migration"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/clients"
	"drover/testenv/internal/fixture"
)

// memoryArrivesUnchanged moves a tree there and back whose programs check their own memory: ring moves page tables with
// mremap, and dirtier writes. The second move fills in memory while they run, among huge pages.
func memoryArrivesUnchanged(t *testing.T, s *site) {
	s.Do(t, "run", "memory", "--host", "alpha", "--", "sh", "-c", memoryCheckers)
	goesOn := func() {
		t.Helper()
		before := s.Logs(t, "memory", 0)
		hosttest.Eventually(t, "both programs have checked their memory", func() bool {
			return haveChecked(t, strings.TrimPrefix(s.Logs(t, "memory", 0), before))
		})
	}
	goesOn()
	s.move(t, "memory", "beta", "--max-rounds", "3", "--downtime", "1ms")
	goesOn()
	s.move(t, "memory", "alpha", "--fill", "running")
	goesOn()
	haveChecked(t, s.Logs(t, "memory", 0))
	s.Do(t, "rm", "memory", "--force")
}

// memoryCheckers is a script whose programs check all their memory before each line that they print.
const memoryCheckers = "ring & exec dirtier -memory 16M -working-set 4M -rate 200 -verify 500ms -say 500ms"

// haveChecked reports whether the output of memoryCheckers covers a whole check of each. It fails the test on a wrong page.
func haveChecked(t *testing.T, output string) bool {
	t.Helper()
	turns, reports := 0, 0
	for line := range strings.Lines(output) {
		var report struct{ Faults *int }
		switch {
		case strings.HasSuffix(line, " wrong 0\n"):
			turns++
		case json.Unmarshal([]byte(line), &report) == nil && report.Faults != nil && *report.Faults == 0:
			reports++
		default:
			t.Fatalf("the tree says %q", line)
		}
	}
	return turns > 1 && reports > 1
}

// aMoveIsRolledBack kills the target's copy of a redis in its probation. The source's copy must go on, and move later.
func aMoveIsRolledBack(t *testing.T, s *site) {
	r := s.startRedis(t)
	digest, server := r.digest(t), regexp.MustCompile(`^redis-server`)
	ctx, cancel := fixture.Context(t)
	defer cancel()
	m, err := s.Migrate(ctx, func(m api.Migration) {
		if m.Phase == migration.Released {
			for _, pid := range s.Beta.Processes(server) {
				_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended
			}
		}
	}, "redis", "beta", "--probation", "30s")
	if m.Phase != migration.RolledBack || m.Verdict != migration.Reclaim {
		t.Fatalf("the move has ended as %s, by %s: %v", m.Phase, m.Verdict, err)
	}
	r.has(t, digest)
	if here, there := len(s.Alpha.Processes(server)), len(s.Beta.Processes(server)); here != 1 || there != 0 {
		t.Fatalf("alpha has %d copies and beta %d", here, there)
	}
	digest = r.change(t)
	idle, err := clients.Connect(t.Context(), r.from, r.address+":6379", clients.Redis, conns.Least+8)
	fixture.Check(t, err)
	defer idle.Close()
	m = s.move(t, "redis", "beta", "--fill", "running")
	if _, err := idle.Check(); err != nil || m.Progress.Carried == 0 {
		t.Errorf("the move has carried %d connections: %v", m.Progress.Carried, err)
	}
	r.has(t, digest)
	s.Do(t, "rm", "redis", "--force")
}

// aConnectionFollowsInAClusterNetwork moves a server there and back while a client on each worker stays connected, and one
// at a published port. One of the workers' clients always goes through the tunnel.
func aConnectionFollowsInAClusterNetwork(t *testing.T, s *site) {
	s.Do(t, "network", "add", "inner", "10.88.0.0/16")
	s.Do(t, "run", "web", "--host", "alpha", "--network", "inner", "--publish", "7000", "--", "traffic")
	address, _ := s.Workload(t, "web").Spec.Routed()
	inner := netip.AddrPortFrom(address, 7000).String()
	door := netip.AddrPortFrom(netip.MustParsePrefix(s.Beta.Options.Address).Addr(), 7000).String()
	var callers []*bufio.ReadWriter
	for _, c := range []struct{ from, to string }{{"alpha", inner}, {"beta", inner}, {"ceres", door}} {
		conn := fixture.Dial(t, s.Member(t, c.from).Host, c.to)
		fmt.Fprintln(conn, "echo")
		callers = append(callers, bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn)))
	}
	echo := func(line string) {
		t.Helper()
		for i, c := range callers {
			fmt.Fprintln(c, line)
			fixture.Check(t, c.Flush())
			if got, err := c.ReadString('\n'); got != line+"\n" {
				t.Fatalf("client %d has sent %q and got %q: %v", i, line, got, err)
			}
		}
	}
	echo("at first")
	for _, to := range []string{"beta", "alpha"} {
		s.move(t, "web", to)
		echo("on " + to)
	}
	s.Do(t, "cluster", "rotate-keys", "--networks")
	echo("with new keys")
	const link = "nsenter --net=/run/drover/netns/network.tunnel ip -d link show drover-wg; pgrep -af '^drover keeper tunnel' || true"
	if said := fixture.Sh(t, s.Beta.Host, link); !strings.Contains(said, "wireguard") || strings.Contains(said, "keeper") {
		t.Errorf("the tunnel is not the kernel's WireGuard: %s", said)
	}
	through := fixture.Dial(t, s.Beta.Host, inner)
	fmt.Fprintln(through, "echo")
	for _, encryption := range []string{"on", "off", "on"} {
		s.Do(t, "network", "encryption", encryption)
		if readable := fixture.ReadableOnTheWire(t, s.Beta.Host, through); readable != (encryption == "off") {
			t.Errorf("with the encryption %s, the traffic can be read on the wire: %v", encryption, readable)
		}
		echo("with the encryption " + encryption)
	}
	s.Do(t, "rm", "web", "--force")
}
