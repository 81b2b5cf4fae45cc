package programs

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/clients"
	"drover/testenv/internal/fixture"
	"drover/testenv/likeness"
)

var (
	crowdMoves = flag.Int("crowd-moves", 2, "how often a server with many connections moves; even")
	crowdSize  = flag.Int("crowd", 300, "how many lasting connections it has, of which a tenth are active")
)

// unsetData matches the data of an epoll entry whose upper half Python has left as it was.
var unsetData = regexp.MustCompile(`data: [0-9a-f]+0000000([0-9a-f])\b`)

// descriptorsByRank returns the facts about descriptors. It numbers the processes from 0, because their pids differ from
// one start of a program to the next.
func descriptorsByRank(facts likeness.Facts) likeness.Facts {
	byPid := map[int]likeness.Facts{}
	for fact, value := range facts {
		var pid int
		if _, err := fmt.Sscanf(fact, "process %d descriptor", &pid); err != nil {
			continue
		}
		if byPid[pid] == nil {
			byPid[pid] = likeness.Facts{}
		}
		byPid[pid][strings.TrimPrefix(fact, fmt.Sprint("process ", pid, " "))] = unsetData.ReplaceAllString(value, "data: $1")
	}
	ranked := likeness.Facts{}
	for rank, pid := range slices.Sorted(maps.Keys(byPid)) {
		for fact, value := range byPid[pid] {
			ranked[fmt.Sprint("process ", rank, " ", fact)] = value
		}
	}
	return ranked
}

func TestCarriedDescriptorsAreLikeThoseThatCRIUMoves(t *testing.T) {
	s := newClusterOf(t, cluster.Options{Workers: []string{"alpha", "beta", "gamma"}})
	gamma := s.Member(t, "gamma")
	gamma.Under = []string{"env", "DROVER_MOVE_CONNECTIONS=criu"}
	fixture.Check(t, gamma.Restart(t.Context()))
	s.AwaitUp(t, "gamma")
	const each, all = 64, 2 * 3 * 2 * 64 // of each family in each process; all sockets
	moved := func(to *cluster.Member, carried int) likeness.Facts {
		s.Do(t, "run", "crowd", "--host", "alpha", "--address", "10.77.0.62/24", "--", "python3", "-c", clients.EchoServer, fmt.Sprint(each))
		fixture.Await(t, s, "both processes are ready", fixture.LogsOf("crowd", 0), func(said string) bool { return strings.Count(said, "ready") == 2 })
		m := s.Move(t, "crowd", to.Name, "--source-final-state", "stopped", "--final-state", "stopped")
		if n := m.Progress.Carried; n > carried || n < carried*98/100 { // one that the worker looks at just then stays with CRIU
			t.Errorf("drover has carried %d connections to %s, want %d", n, to.Name, carried)
		}
		facts := factsOf(t, to, "crowd")
		alike(t, "moved to "+to.Name, factsOf(t, s.Alpha, "crowd"), facts)
		s.Do(t, "rm", "crowd", "--host", "alpha")
		s.Do(t, "rm", "--force", "crowd")
		return descriptorsByRank(facts)
	}
	ours, theirs := moved(s.Beta, all), moved(gamma, 0)
	if len(ours) < all {
		t.Fatalf("there are only %d facts about %d sockets", len(ours), all)
	}
	for _, d := range ours.Since(theirs) {
		if !strings.Contains(d.String(), " option SOL_SOCKET 15 was \"01.\" and is \".\"") { // CRIU sets SO_REUSEPORT on every connection
			t.Errorf("after CRIU's move and after drover's: %s", d)
		}
	}
}

func TestAServerWithManyConnectionsLosesNone(t *testing.T) {
	s := newCluster(t)
	hosttest.Run(t, s.Client, "ip", "address", "add", "fd77::1/64", "dev", "eth0", "nodad")
	for i, m := range s.Workers {
		on(t, m, fmt.Sprintf("ip address add fd77::%d/64 dev eth0 nodad", i+2))
	}
	inTurn(t, s, []subtest{
		{"run", func(t *testing.T, s *fixture.Cluster) { movesCrowd(t, s, "run", "10.77.0.62/24", "10.77.0.62:7000") }},
		{"adopt", func(t *testing.T, s *fixture.Cluster) { movesCrowd(t, s, "adopt", "10.77.0.63/24", "10.77.0.63:7000") }},
		{"run at IPv6", func(t *testing.T, s *fixture.Cluster) { movesCrowd(t, s, "run", "fd77::62/64", "[fd77::62]:7000") }},
		{"adopt at IPv6", func(t *testing.T, s *fixture.Cluster) { movesCrowd(t, s, "adopt", "fd77::63/64", "[fd77::63]:7000") }},
		{"reset", resetsCrowd},
		{"set", movesCrowdOfASet},
		{"checkpoint", checkpointsCrowd},
	})
}

// startEcho starts clients.EchoServer on alpha, and returns the flags that make it a workload with the verb kind.
func startEcho(t *testing.T, s *fixture.Cluster, kind string) []string {
	t.Helper()
	if kind == "run" {
		return []string{"--", "python3", "-c", clients.EchoServer}
	}
	const start = `ulimit -n 4096; echo 20000 > /proc/sys/kernel/ns_last_pid; setsid python3 -c "$0" <>/dev/null >&0 2>&0 & echo $!`
	pid := hosttest.Run(t, s.Alpha.Host, "sh", "-c", start, clients.EchoServer)
	soon(t, s.Alpha, `[ "$(grep -c ':1B58 0*:0000 0A' /proc/net/tcp6)" = 2 ]`)
	return []string{"--pid", pid}
}

// connectCrowd opens the lasting connections, which end with the test.
func connectCrowd(t *testing.T, s *fixture.Cluster, address string, p clients.Protocol) *clients.Clients {
	t.Helper()
	fixture.Dial(t, s.Client, address).Close()
	crowd, err := clients.Connect(t.Context(), s.Client, address, p, *crowdSize)
	fixture.Check(t, err)
	t.Cleanup(crowd.Close)
	return crowd
}

// movesWith calls move while a tenth of the crowd is active. Most connections must be carried, and all must go on.
func movesWith(t *testing.T, crowd *clients.Clients, move func() api.Migration) {
	t.Helper()
	crowd.Activate(*crowdSize/10, 200*time.Millisecond)
	m := move()
	t.Logf("%s has paused for %s: %v", m.ID, m.Blackout, m.Pause)
	if _, err := crowd.Check(); err != nil || m.Progress.Carried < *crowdSize*9/10 {
		t.Fatalf("%s has carried %d of %d connections: %v", m.ID, m.Progress.Carried, *crowdSize, err)
	}
}

// wasBuiltAhead fails the test unless the keeper of a workload that has arrived had most connections before the freeze.
func wasBuiltAhead(t *testing.T, m *cluster.Member, name string) {
	t.Helper()
	said := on(t, m, `sed -n 's/.*built_ahead=//p' /run/drover/keepers/`+name+`/log | tail -n 1`)
	if n, _ := strconv.Atoi(said); n < *crowdSize/2 {
		t.Errorf("%s has built %q of %d connections ahead", m.Name, said, *crowdSize)
	}
}

// movesCrowd moves an echo with quiet, active, short and clogged connections.
func movesCrowd(t *testing.T, s *fixture.Cluster, kind, prefix, address string) {
	s.Do(t, append([]string{kind, "crowd", "--host", "alpha", "--address", prefix}, startEcho(t, s, kind)...)...)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.Ask(t, "logs", "crowd"))
		}
		s.Ask(t, "rm", "--force", "crowd")
	})
	crowd, clogged := connectCrowd(t, s, address, clients.Echo), fixture.Dial(t, s.Client, address)
	stop := clients.Churn(s.Client, address, clients.Echo, 4)
	defer func() { fixture.Check(t, stop()) }()
	for i := range *crowdMoves {
		drain, err := clients.Clog(clogged)
		fixture.Check(t, err)
		from := s.Workers[i%2]
		movesWith(t, crowd, func() api.Migration { return s.Move(t, "crowd", s.Workers[1-i%2].Name) })
		wasBuiltAhead(t, s.Workers[1-i%2], "crowd")
		fixture.Check(t, drain())
		if left := on(t, from, "ss -Htn state fin-wait-1 '( sport = 7000 )' | wc -l"); len(left) > 1 {
			t.Fatalf("%s is still closing %s connections", from.Name, left)
		}
	}
}

// resetsCrowd moves an echo whose connections use its host's address.
func resetsCrowd(t *testing.T, s *fixture.Cluster) {
	s.Do(t, append([]string{"adopt", "crowd", "--host", "alpha", "--address", "10.77.0.63/24"}, startEcho(t, s, "adopt")...)...)
	t.Cleanup(func() { s.Ask(t, "rm", "--force", "crowd") })
	host, _, _ := strings.Cut(s.Alpha.Options.Address, "/")
	stays, moves := connectCrowd(t, s, host+":7000", clients.Echo), connectCrowd(t, s, "10.77.0.63:7000", clients.Echo)
	s.LeaveClients(t, "crowd")
	if a := s.Ask(t, "migrate", "crowd", "--to", "beta"); !a.Is(errs.Refused) {
		t.Fatalf("a move that would break connections: %s", a)
	}
	movesWith(t, moves, func() api.Migration { return s.Move(t, "crowd", "beta", "--reset-connections") })
	if _, err := stays.Check(); err == nil {
		t.Error("a connection at the old host's address still works")
	}
	soon(t, s.Beta, fmt.Sprintf(`[ "$(for p in $(pgrep -f epoll.files); do ls -l /proc/$p/fd; done | grep -c socket:)" -lt %d ]`, *crowdSize+10))
}

// checkpointsCrowd has CRIU dump more connections of the host's network than select(2) has room for.
func checkpointsCrowd(t *testing.T, s *fixture.Cluster) {
	s.Do(t, append([]string{"adopt", "crowd", "--host", "alpha", "--address", "10.77.0.63/24"}, startEcho(t, s, "adopt")...)...)
	t.Cleanup(func() { s.Ask(t, "rm", "--force", "crowd") })
	crowd, err := clients.Connect(t.Context(), s.Client, "10.77.0.63:7000", clients.Echo, 1200)
	fixture.Check(t, err)
	defer crowd.Close()
	for _, final := range []string{"running", "dead"} {
		dir := "/var/tmp/crowd-" + final
		defer on(t, s.Alpha, "rm -rf "+dir)
		if s.Do(t, "checkpoint", "crowd", "--dir", dir, "--final-state", final); final == "dead" {
			s.AwaitState(t, "crowd", workload.Exited)
			s.Do(t, "restore", "crowd", "--host", "alpha", "--dir", dir)
		}
		_, err := crowd.Check()
		fixture.Check(t, err)
		soon(t, s.Alpha, "! nft list tables | grep CRIU")
	}
}

// pool keeps connections to the echo over loopback, and answers each request on port 7001 by asking over all of them.
const pool = `import socket
kept = [socket.create_connection(("127.0.0.1", 7000)) for _ in range(100)]
listener = socket.create_server(("", 7001))
while c := listener.accept()[0]:
    while said := c.recv(99):
        assert all(s.send(said) and s.recv(99) == said for s in kept)
        c.send(said)
`

// movesCrowdOfASet moves two workloads that have many connections with each other.
func movesCrowdOfASet(t *testing.T, s *fixture.Cluster) {
	s.Do(t, append([]string{"adopt", "crowd", "--host", "alpha"}, startEcho(t, s, "adopt")...)...)
	t.Cleanup(func() { s.Ask(t, "rm", "--force", "crowd") })
	pid := hosttest.Run(t, s.Alpha.Host, "sh", "-c", `setsid python3 -c "$0" <>/dev/null >&0 2>&0 & echo $!`, pool)
	s.Do(t, "adopt", "pool", "--host", "alpha", "--address", "10.77.0.64/24", "--pid", pid)
	t.Cleanup(func() { s.Ask(t, "rm", "--force", "pool") })
	s.LeaveClients(t, "crowd")
	conn := fixture.Dial(t, s.Client, "10.77.0.64:7001")
	fixture.Check(t, clients.Echo.Ask(conn))
	for _, name := range []string{"crowd", "pool"} {
		s.Do(t, "label", "service", name, api.SetLabel+"=both")
	}
	for _, to := range []string{"beta", "alpha"} {
		m := s.Move(t, "pool", to)
		if err := clients.Echo.Ask(conn); err != nil || m.Progress.Carried < 90 {
			t.Fatalf("the move to %s has carried %d of 100 connections: %v", to, m.Progress.Carried, err)
		}
		s.AwaitWorkload(t, "crowd", "it has moved too", func(w api.Workload) bool { return w.Owner == to && w.Migration == "" })
	}
}

func TestServicesAndContainersTakeTheirCrowdsAlong(t *testing.T) {
	s := dockerCluster(t, "")
	on(t, s.Alpha, `docker run -d --name db -p 6380:6379 small redis-server --protected-mode no --save ""`)
	s.Do(t, "adopt", "db", "--container", "docker:db", "--host", "alpha", "--address", containerAddress+"/24")
	for _, m := range s.Workers {
		on(t, m, `printf 'bind * -::*\nprotected-mode no\n' >> /etc/redis/redis.conf`)
	}
	on(t, s.Alpha, "systemctl restart redis-server")
	s.Do(t, "adopt", "cache", "--unit", "redis-server", "--host", "alpha", "--address", "10.77.0.63/24")
	for name, address := range map[string]string{"db": containerAddress + ":6380", "cache": "10.77.0.63:6379"} {
		t.Run(name, func(t *testing.T) {
			crowd := connectCrowd(t, s, address, clients.Redis)
			for _, to := range []string{"beta", "alpha"} {
				movesWith(t, crowd, func() api.Migration { return s.Move(t, name, to) })
				wasBuiltAhead(t, s.Member(t, to), name)
			}
		})
	}
	t.Run("with few tasks to spare", func(t *testing.T) {
		for _, m := range s.Workers {
			on(t, m, "systemctl set-property --runtime redis-server TasksMax=12")
		}
		crowd := connectCrowd(t, s, "10.77.0.63:6379", clients.Redis)
		s.Move(t, "cache", "beta")
		_, err := crowd.Check()
		fixture.Check(t, err)
	})
}
