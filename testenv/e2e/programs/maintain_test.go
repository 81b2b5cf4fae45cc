package programs

import (
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/client"
	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/redisload"
)

// rebootingCluster is workers on hosts with systemd, which boot again when they have shut down.
func rebootingCluster(t *testing.T, workers ...string) *fixture.Cluster {
	t.Helper()
	s := newClusterOf(t, cluster.Options{Workers: workers, Systemd: true})
	var firmware sync.WaitGroup
	for _, m := range s.Workers {
		firmware.Go(func() {
			if err := m.BootWhenDown(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	t.Cleanup(firmware.Wait)
	return s
}

// countedRedis starts a redis on a host with a client that counts over one connection. unbroken checks that the
// connection still works, and that no count was lost or repeated.
func countedRedis(t *testing.T, s *fixture.Cluster, host string, n int) (unbroken func()) {
	t.Helper()
	address := fmt.Sprintf("10.77.0.%d", 100+n)
	s.Do(t, "run", "of-"+host, "--host", host, "--address", address+"/24", "--",
		"redis-server", "--save", "", "--protected-mode", "no")
	counter := redisload.CountEvery(fixture.Dial(t, s.Coordinators[0].Host, address+":6379"), "n", 10*time.Millisecond)
	return func() {
		t.Helper()
		seen, err := counter.Next(t.Context())
		if counter.Stop(); err != nil || seen.Lost+seen.Repeated > 0 {
			t.Errorf("the client of of-%s: %+v, %v", host, seen, err)
		}
		t.Logf("the client of of-%s: %d requests, longest gap %s", host, seen.Requests, seen.LongestGap)
	}
}

var maintained = flag.Int("maintained", 1, "how many hosts TestHostsAreRebootedInTurnUnderClients reboots, up to 3")

func TestHostsAreRebootedInTurnUnderClients(t *testing.T) {
	s := rebootingCluster(t, []string{"alpha", "beta", "gamma"}[:max(2, *maintained)]...)
	rack := s.Workers[:*maintained]
	var clients []func()
	for i, m := range rack {
		s.Do(t, "label", "host", m.Name, "rack=a1")
		clients = append(clients, countedRedis(t, s, m.Name, i))
	}
	// It restarts the worker on its way, as an upgrade of drover's package does.
	const patch = "systemctl restart drover-worker && cat /proc/sys/kernel/random/boot_id >>/srv/patched && systemctl reboot"
	out, err := s.Drover(t.Context(), "maintain", "-l", "rack=a1", "--do", patch, "--timeout", "5m", "--probation", "100ms")
	if t.Log(out); err != nil {
		t.Fatal(err)
	}
	hosts := fixture.Read(t, s, (*client.Client).Hosts)
	for i, m := range rack {
		ran := strings.Fields(hosttest.Run(t, m.Host, "cat", "/srv/patched"))
		if len(ran) != 1 || ran[0] == hosts[i].Facts.Boot || hosts[i].Cordoned {
			t.Errorf("%s has run the command in the boots %v, and is now %+v", m.Name, ran, hosts[i])
		}
		clients[i]()
	}

	const failsOnce = "test -e /srv/tried || { touch /srv/tried; echo disk $((50+50))% full; exit 3; }"
	a := failsAs(t, s, errs.Failed, []string{"exited with 3"}, "maintain", rack[len(rack)-1].Name, "--name", "mend", "--do", failsOnce, "--no-reboot")
	if !strings.Contains(a.Out, "disk 100% full") {
		t.Fatalf("the command's output is not shown: %s", a)
	}
	s.Do(t, "maintenance", "resume", "mend", "--again")
	s.Do(t, "watch", "maintenance/mend")
}
