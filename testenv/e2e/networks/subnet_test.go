package networks

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/bench/sample"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/worker/move/rules"
)

// newSubnet returns a site whose workers and client are in 10.77.0.0/24 and fd77::/64.
func newSubnet(t testing.TB, o cluster.Options) *site {
	t.Helper()
	s := &site{fixture.New(t, o), t}
	s.AddClient(t, "10.77.0.99/24")
	s.Install(t, "./testenv/victims/traffic")
	fixture.Sh(t, s.Client, "ip addr add fd77::99/64 dev eth0 nodad")
	for i, m := range s.Workers {
		fixture.Sh(t, m.Host, fmt.Sprintf("ip addr add fd77::%d/64 dev eth0 nodad", i+1))
	}
	return s
}

// haltingDrover returns a drover for fixture.Halt.
func haltingDrover(t testing.TB) string {
	t.Helper()
	program, err := built.Program(t.Context(), built.Drover, "halts")
	fixture.Check(t, err)
	return program
}

// serveAt starts the server on alpha, at a port, and returns its pid.
func (s *site) serveAt(port int) string {
	s.t.Helper()
	const start = "echo %d > /proc/sys/kernel/ns_last_pid; setsid %s -listen :%d <>/dev/null >&0 2>&0 & echo $!"
	return fixture.Sh(s.t, s.Alpha.Host, fmt.Sprintf(start, 20000+port%100*1000, traffic, port))
}

// counter is a client whose datagrams carry the numbers from 0 on.
type counter struct {
	*site
	conn           *net.UDPConn // not connected, because a server in its host's network may answer from the host's address
	to             netip.AddrPort
	sent, answered uint64
	burstEnd       uint64
}

func (s *site) counter(from *host.Host, at string) *counter {
	s.t.Helper()
	s.reach(from, at)
	conn, err := from.ListenPacket(s.t.Context(), "udp", ":0")
	fixture.Check(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	raw, err := conn.(*net.UDPConn).SyscallConn()
	fixture.Check(s.t, err)
	fixture.Check(s.t, raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20) }))
	fixture.Check(s.t, err)
	return &counter{site: s, conn: conn.(*net.UDPConn), to: netip.MustParseAddrPort(at)}
}

func (c *counter) send(n int) {
	c.t.Helper()
	for ; n > 0; n, c.sent = n-1, c.sent+1 {
		_, err := c.conn.WriteToUDPAddrPort(binary.BigEndian.AppendUint64(nil, c.sent), c.to)
		fixture.Check(c.t, err)
	}
}

// burst sends datagrams whose order counts.
func (c *counter) burst(n int) {
	c.t.Helper()
	c.send(n)
	c.burstEnd = c.sent
}

// answers fails the test unless every datagram comes back once, and those of the last burst first and in their order.
func (c *counter) answers() {
	c.t.Helper()
	c.send(1) // it follows any duplicate
	fixture.Check(c.t, c.conn.SetReadDeadline(time.Now().Add(hosttest.Patience)))
	first, back := c.answered, map[uint64]bool{}
	for b := make([]byte, 8); c.answered < c.sent; c.answered++ {
		_, err := c.conn.Read(b)
		n := binary.BigEndian.Uint64(b)
		if err != nil || n < first || back[n] || c.answered < c.burstEnd && n != c.answered {
			c.t.Fatalf("%s: datagram %d has come back in place of %d: %v", c.to, n, c.answered, err)
		}
		back[n] = true
	}
}

// inBlackout migrates with the words of a line, and calls during while the tree is dumped and the target waits for the
// rest. The move must end in a phase.
func (s *site) inBlackout(from *cluster.Member, line string, want migration.Phase, during func()) api.Migration {
	s.t.Helper()
	reached := fixture.Halt(s.t, from, migration.Source, rules.Finish)
	m := fixture.Decode[api.Migration](s.t, s.Cluster, strings.Fields("migrate --detach --policy must-move --probation 500ms "+line)...)
	letGo := reached()
	during()
	letGo()
	if m = s.AwaitEnd(s.t, m.ID); m.Phase != want {
		s.t.Fatalf("the move has ended as %s: %s", m.Phase, m.Reason)
	}
	return m
}

// burst is a number of datagrams, of which a socket's usual buffer takes 277.
const burst = 1000

// losesNoDatagram sends datagrams in the blackouts of a rollback and of a move from alpha to beta. The other clients must
// go on after each.
func (s *site) losesNoDatagram(name string, udp *counter, tcp ...*client) {
	s.t.Helper()
	s.inBlackout(s.Alpha, name+" --to beta", migration.RolledBack, func() {
		udp.burst(burst)
		s.drover("abort --detach " + name)
	})
	udp.answers()
	s.goOn(tcp...)

	_, routed := s.Workload(s.t, name).Spec.Routed()
	endStream := func() {}
	s.inBlackout(s.Alpha, name+" --to beta", migration.Done, func() {
		if udp.burst(burst); !routed { // only in a shared subnet does no later datagram overtake them
			endStream = s.repeat("datagrams", time.Millisecond, func() error { udp.send(1); return nil }, nil).end
		}
	})
	endStream()
	udp.answers()
	s.goOn(tcp...)
}

// noQueueLeft fails the test unless the hosts, and the namespaces of their workloads, come to have no rules or links of a
// queue.
func (s *site) noQueueLeft() {
	s.t.Helper()
	for _, m := range s.Workers {
		fixture.AwaitSh(s.t, m.Host, "no queue is left on "+m.Name, `list='nft list tables; ip link; cat /proc/net/netfilter/nfnetlink_queue'
			left=$(sh -ec "$list"; for ns in $(findmnt -nlt nsfs -o TARGET | grep netns); do nsenter --net=$ns sh -ec "$list"; done)
			! echo "$left" | grep -e drover.q -e '^49[0-9]* '`)
	}
}

func TestPacketsWaitInASharedSubnet(t *testing.T) {
	s := newSubnet(t, cluster.Options{Drover: haltingDrover(t), With: []string{"podman"}})

	s.drover("run own --host alpha --address 10.77.0.61/24 -- " + traffic)
	s.drover("adopt held --host alpha --address fd77::62/64 --pid " + s.serveAt(7001))
	hosttest.Image(t, s.Alpha.Host, "traffic", traffic)
	fixture.Sh(t, s.Alpha.Host, "podman run -d --name box -p 7002:7000 -p 7002:7000/udp traffic "+traffic)
	s.drover("adopt box --host alpha --container podman:box --address 10.77.0.63/24")

	t.Run("a worker dies while they wait", func(t *testing.T) {
		s := s.with(t)
		const at = "[fd77::62]:7001"
		lost, tcp := s.counter(s.Client, at), s.requests(s.Client, at)
		s.inBlackout(s.Alpha, "held --to beta", migration.RolledBack, func() {
			lost.send(burst)
			fixture.Sh(t, s.Alpha.Host, "nft list tables | grep drover-queue")
			fixture.Check(t, s.Alpha.Daemon.Kill(t.Context()))
			s.noQueueLeft()
			if said, err := s.reply(s.Client, at, "who", 300*time.Millisecond); err == nil {
				t.Errorf("the fenced tree has answered %q", said)
			}
			fixture.Check(t, s.Alpha.Restart(t.Context()))
		})
		s.goOn(tcp)
		lost.answered = lost.sent
		lost.answers()
	})
	for _, w := range []struct{ name, at string }{{"own", "10.77.0.61:7000"}, {"held", "[fd77::62]:7001"}, {"box", "10.77.0.63:7002"}} {
		t.Run(w.name, func(t *testing.T) {
			s := s.with(t)
			s.losesNoDatagram(w.name, s.counter(s.Client, w.at), s.requests(s.Client, w.at), s.newConnections(s.Client, w.at))
		})
	}
	t.Run("a set", func(t *testing.T) {
		s := s.with(t)
		s.drover("run six --host alpha --address fd77::64/64 -- " + traffic)
		s.drover("adopt one --host alpha --address 10.77.0.65/24 --pid " + s.serveAt(7003))
		s.drover("adopt two --host alpha --address 10.77.0.66/24 --pid " + s.serveAt(7004))
		var udp []*counter
		var tcp []*client
		for _, at := range []string{"[fd77::64]:7000", "10.77.0.65:7003", "10.77.0.66:7004"} {
			udp, tcp = append(udp, s.counter(s.Client, at)), append(tcp, s.requests(s.Client, at))
		}
		s.inBlackout(s.Alpha, "six --to beta --with one --with two", migration.Done, func() {
			for _, c := range udp {
				c.burst(100)
			}
		})
		for _, c := range udp {
			c.answers()
		}
		s.goOn(tcp...)
	})
	s.noQueueLeft()
}

// crowd opens connections that each ask five times a second. longest waits until each has had a further answer, and
// returns the longest wait for one since its last call.
func (s *site) crowd(at string, size int) (longest func() time.Duration) {
	const every = 200 * time.Millisecond
	var clients sync.WaitGroup
	s.t.Cleanup(clients.Wait)
	answers, waits := make([]atomic.Int64, size), make([]atomic.Int64, size)
	s.reach(s.Client, at)
	start := time.Now()
	for i := range size {
		c, err := ask(s.t.Context(), s.Client, at, "echo")
		fixture.Check(s.t, err)
		s.t.Cleanup(func() { c.Close() })
		phase := start.Add(every * time.Duration(i) / time.Duration(size))
		clients.Go(func() {
			for b := make([]byte, 64); ; answers[i].Add(1) {
				time.Sleep(every - time.Since(phase)%every)
				asked := time.Now()
				_, err := c.Write(b)
				if err == nil {
					_, err = io.ReadFull(c, b)
				}
				if err != nil {
					if s.t.Context().Err() == nil {
						s.t.Errorf("client %d: %v", i, err)
					}
					return
				}
				waits[i].Store(max(waits[i].Load(), int64(time.Since(asked))))
			}
		})
	}
	return func() (longest time.Duration) {
		before := make([]int64, size)
		for i := range size {
			before[i] = answers[i].Load()
		}
		for i := range size {
			hosttest.Eventually(s.t, "every client is answered", func() bool { return s.t.Failed() || answers[i].Load() > before[i] })
			longest = max(longest, time.Duration(waits[i].Swap(0)))
		}
		return longest
	}
}

// BenchmarkActiveClients reports by how much the longest wait among 2,000 clients exceeds the blackout: the median of the
// moves, and the worst. TCP's retransmissions fit some blackouts by chance, so the second case makes them longer.
func BenchmarkActiveClients(b *testing.B) {
	s := newSubnet(b, cluster.Options{Drover: haltingDrover(b)})
	s.drover("run web --host alpha --address 10.77.0.61/24 -- " + traffic)
	longest, hosts := s.crowd("10.77.0.61:7000", 2000), slices.Clone(s.Workers)
	for _, added := range []time.Duration{0, 700 * time.Millisecond} {
		b.Run(fmt.Sprint("prolonged_by_", added), func(b *testing.B) {
			var blackouts, beyond []float64
			for b.Loop() {
				longest()
				m := s.with(b).inBlackout(hosts[0], "web --to "+hosts[1].Name, migration.Done, func() { time.Sleep(added) })
				blackouts, beyond = append(blackouts, m.Blackout.Seconds()*1000), append(beyond, (longest()-m.Blackout).Seconds()*1000)
				slices.Reverse(hosts)
			}
			sample.Print(fmt.Sprintf("prolonged by %s: pause", added), "ms", blackouts...)
			sample.Print(fmt.Sprintf("prolonged by %s: beyond", added), "ms", beyond...)
			b.ReportMetric(0, "ns/op")
		})
	}
}
