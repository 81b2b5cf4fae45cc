package programs

import (
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/redisload"
)

// rebootingStage is workers on hosts with systemd, which boot again when they have shut down.
func rebootingStage(t *testing.T, workers ...string) *stage {
	t.Helper()
	c, err := cluster.New(t.Context(), hosttest.Bed(t), cluster.Options{
		Drover: program(t, "drover"), Coordinators: []string{"ceres"}, Workers: workers, Systemd: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	var firmware sync.WaitGroup
	for _, m := range c.Workers {
		firmware.Go(func() {
			if err := m.BootWhenDown(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	t.Cleanup(func() {
		firmware.Wait()
		for _, m := range c.Workers {
			if t.Failed() {
				t.Logf("--- the journal of %s\n%s", m.Name, m.Journal())
			}
		}
	})
	return &stage{Cluster: c, alpha: c.Workers[0], beta: c.Workers[1]}
}

// countedRedis starts a redis on a host with a client that counts over one connection. unbroken checks that the
// connection still works, and that no count was lost or repeated.
func (s *stage) countedRedis(t *testing.T, host string, n int) (unbroken func()) {
	t.Helper()
	address := fmt.Sprintf("10.77.0.%d", 100+n)
	s.do(t, "run", "of-"+host, "--host", host, "--address", address+"/24", "--",
		"redis-server", "--save", "", "--protected-mode", "no")
	counter := redisload.CountEvery(dialFrom(t, s.Coordinators[0].Host, address+":6379"), "n", 10*time.Millisecond)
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
	s := rebootingStage(t, []string{"alpha", "beta", "gamma"}[:max(2, *maintained)]...)
	rack := s.Workers[:*maintained]
	var clients []func()
	for i, m := range rack {
		s.do(t, "label", "host", m.Name, "rack=a1")
		clients = append(clients, s.countedRedis(t, m.Name, i))
	}
	// It restarts the worker on its way, as an upgrade of drover's package does.
	const patch = "systemctl restart drover-worker && cat /proc/sys/kernel/random/boot_id >>/srv/patched && systemctl reboot"
	out, err := s.Drover(t.Context(), "maintain", "-l", "rack=a1", "--do", patch, "--timeout", "5m", "--probation", "100ms")
	if t.Log(out); err != nil {
		t.Fatal(err)
	}
	var hosts []api.Host
	if err := s.JSON(t.Context(), &hosts, "hosts"); err != nil {
		t.Fatal(err)
	}
	for i, m := range rack {
		ran := strings.Fields(hosttest.Run(t, m.Host, "cat", "/srv/patched"))
		if len(ran) != 1 || ran[0] == hosts[i].Facts.Boot || hosts[i].Cordoned {
			t.Errorf("%s has run the command in the boots %v, and is now %+v", m.Name, ran, hosts[i])
		}
		clients[i]()
	}

	const failsOnce = "test -e /srv/tried || { touch /srv/tried; echo disk $((50+50))% full; exit 3; }"
	out, err = s.Drover(t.Context(), "maintain", rack[len(rack)-1].Name, "--name", "mend", "--do", failsOnce, "--no-reboot")
	if err == nil || !strings.Contains(err.Error(), "exited with 3") || !strings.Contains(out, "disk 100% full") {
		t.Fatalf("a command that fails: %v\n%s", err, out)
	}
	s.do(t, "maintenance", "resume", "mend", "--again")
	s.do(t, "maintenance", "watch", "mend")
}
