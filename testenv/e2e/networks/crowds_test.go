package networks

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/clients"
	"drover/testenv/internal/fixture"
)

// moveAndKillSource moves a workload from alpha, and kills the held tree there during probation. None of its sockets may be
// left to close their connections.
func (s *site) moveAndKillSource(name, to string) api.Migration {
	killed := false
	m, err := s.Migrate(s.t.Context(), func(m api.Migration) {
		if m.Phase == migration.Released && !killed {
			killed = true
			fixture.Sh(s.t, s.Alpha.Host, "echo 1 > /sys/fs/cgroup/drover/"+name+"/cgroup.kill")
		}
	}, name, to, "--probation", "2s")
	if fixture.Check(s.t, err); !killed {
		s.t.Fatal("the move has ended before its source was killed")
	}
	if left := fixture.Sh(s.t, s.Alpha.Host, "ss -Htn state fin-wait-1 '( sport = 7000 )' | awk '$2 > 0' | wc -l"); left != "0" {
		s.t.Errorf("alpha is still closing %s connections", left)
	}
	return m
}

func TestManyConnectionsAreCarriedAndRelayed(t *testing.T) {
	const size = 150
	s := newSite(t, cluster.Options{Workers: []string{"alpha", "beta"}})
	s.drover("network add site 10.88.0.0/24")
	const start = `echo 20000 > /proc/sys/kernel/ns_last_pid; setsid python3 -c "$0" <>/dev/null >&0 2>&0 & echo $!`
	pid := hosttest.Run(t, s.Alpha.Host, "sh", "-c", start, clients.EchoServer)
	fixture.AwaitSh(t, s.Alpha.Host, "both processes listen", `[ "$(grep -c ':1B58 0*:0000 0A' /proc/net/tcp6)" = 2 ]`)
	s.drover("adopt relayed --host alpha --network site --pid " + pid)
	s.LeaveClients(t, "relayed")
	s.Do(t, "run", "own", "--host", "alpha", "--network", "site", "--publish", "7100:7000", "--", "python3", "-c", clients.EchoServer)
	for name, address := range map[string]string{"relayed": s.door("alpha", 7000), "own": s.door("alpha", 7100)} {
		t.Run(name, func(t *testing.T) {
			fixture.Dial(t, s.Client, address).Close()
			crowd, err := clients.Connect(t.Context(), s.Client, address, clients.Echo, size)
			fixture.Check(t, err)
			defer crowd.Close()
			for _, to := range []string{"beta", "alpha"} {
				crowd.Activate(size/10, 50*time.Millisecond)
				var m api.Migration
				if name == "relayed" && to == "beta" {
					m = s.with(t).moveAndKillSource(name, to)
				} else {
					m = s.Move(t, name, to)
				}
				if _, err := crowd.Check(); err != nil || m.Progress.Carried < size*9/10 {
					t.Fatalf("the move to %s has carried %d of %d connections: %v", to, m.Progress.Carried, size, err)
				}
			}
		})
	}
}
