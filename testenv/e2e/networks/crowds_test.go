package networks

import (
	"testing"
	"time"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/clients"
	"drover/testenv/internal/fixture"
)

func TestManyConnectionsAreCarriedAndRelayed(t *testing.T) {
	const size = 150
	s := newSite(t, cluster.Options{Workers: []string{"alpha", "beta"}})
	s.drover("network add site 10.88.0.0/24")
	const start = `echo 20000 > /proc/sys/kernel/ns_last_pid; setsid python3 -c "$0" <>/dev/null >&0 2>&0 & echo $!`
	pid := hosttest.Run(t, s.Alpha.Host, "sh", "-c", start, clients.EchoServer)
	fixture.AwaitSh(t, s.Alpha.Host, "both processes listen", `[ "$(grep -c ':1B58 0*:0000 0A' /proc/net/tcp6)" = 2 ]`)
	s.drover("adopt relayed --host alpha --network site --pid " + pid)
	s.Do(t, "run", "own", "--host", "alpha", "--network", "site", "--publish", "7100:7000", "--", "python3", "-c", clients.EchoServer)
	for name, address := range map[string]string{"relayed": s.door("alpha", 7000), "own": s.door("alpha", 7100)} {
		t.Run(name, func(t *testing.T) {
			fixture.Dial(t, s.Client, address).Close()
			crowd, err := clients.Connect(t.Context(), s.Client, address, clients.Echo, size)
			fixture.Check(t, err)
			defer crowd.Close()
			for _, to := range []string{"beta", "alpha"} {
				crowd.Activate(size/10, 50*time.Millisecond)
				m := s.Move(t, name, to)
				if _, err := crowd.Check(); err != nil || m.Progress.Carried < size*9/10 {
					t.Fatalf("the move to %s has carried %d of %d connections: %v", to, m.Progress.Carried, size, err)
				}
			}
		})
	}
}
