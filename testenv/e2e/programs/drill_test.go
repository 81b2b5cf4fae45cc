package programs

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// sender prints the IPv4 address that each frame which leaves eth0 is from, by IP or ARP, when it is seen first.
const sender = `
import socket
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
s.bind(("eth0", 0))
print("listening", flush=True)
seen = set()
while True:
    frame, (_, protocol, kind, _, _) = s.recvfrom(2048)
    at = {0x0800: 26, 0x0806: 28}.get(protocol)
    if kind == socket.PACKET_OUTGOING and at:
        source = socket.inet_ntoa(frame[at:at + 4])
        if source not in seen:
            seen.add(source)
            print("from " + source, flush=True)
`

var drilled = flag.Int("drilled", 3, "how many workloads are drilled together, at most 40")

// TestDrills protects workloads on alpha, and drills them on beta and gamma while they run: nothing of that is left
// there, and nothing leaves them that claims to be from the workloads. Then one is recovered, and is heard.
func TestDrills(t *testing.T) {
	s := newClusterOf(t, cluster.Options{Workers: []string{"alpha", "beta", "gamma"}}, "httpd")
	keepers := s.Workers[1:]
	var addresses []string
	for i := range *drilled - 1 {
		name, web := fmt.Sprint("web-", i), fmt.Sprint("10.77.0.", 50+i)
		addresses = append(addresses, web)
		s.Do(t, "run", name, "--host", "alpha", "--address", web+"/24", "--", "httpd")
		fixture.Dial(t, s.Client, web+":8080")
		s.Do(t, "protect", name, "--every", "1h", "--tcp", "8080", "--http", "8080/", "--to", keepers[i%2].Name)
	}
	s.Do(t, "run", "cache", "--host", "alpha", "--volume", "/srv/cache:/data", "--", "redis-server", "--dir", "/data")
	soon(t, s.Alpha, "redis-cli set greeting hello")
	s.Do(t, "protect", "cache", "--every", "1h", "--command", "redis-cli get greeting | grep hello")
	heard := func(words string) bool { return false }
	for _, k := range keepers {
		frames, err := k.Start(t.Context(), "frames", []string{"python3", "-c", sender})
		if err != nil {
			t.Fatal(err)
		}
		others := heard
		heard = func(words string) bool { return strings.Contains(frames.Log(), words+"\n") || others(words) }
		hosttest.Eventually(t, "frames are watched on "+k.Name, func() bool { return strings.Contains(frames.Log(), "listening\n") })
	}
	s.Remember(t)

	s.Do(t, "drill", "--host", "alpha")
	s.NothingLeft(t)
	drills := fixture.Read(t, s, fixture.Of((*client.Client).Drills, ""))
	if len(drills) != 1 {
		t.Fatalf("the drills are %+v", drills)
	}
	if n := len(drills[0].Results); n != *drilled {
		t.Errorf("%d workloads were drilled, not %d", n, *drilled)
	}
	for _, r := range drills[0].Results {
		if r.State != api.DrillPassed || r.Host == "alpha" || r.Age <= 0 || r.Answered < r.Restored || r.Restored <= 0 {
			t.Errorf("the result is %+v", r)
		}
		if w := s.Workload(t, r.Workload); w.Owner != "alpha" || w.Status.State != workload.Running || w.Epoch != 1 {
			t.Errorf("the workload is %+v", w)
		}
	}
	for _, web := range addresses {
		if heard("from " + web) {
			t.Errorf("a frame from %s has left a host that drills", web)
		}
	}

	interrupted(t, s)

	s.Do(t, "stop", "web-0")
	s.Do(t, "recover", "web-0")
	fixture.Dial(t, s.Client, addresses[0]+":8080")
	hosttest.Eventually(t, "what runs on beta is heard", func() bool { return heard("from " + addresses[0]) })
}

// interrupted ends a drill by ctrl-C whose probe does not pass.
func interrupted(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	desk := s.Coordinators[0]
	drill, err := desk.Start(t.Context(), "drill", []string{drover, "drill", "web-0", "--tcp", "81", "--within", "10m"})
	if err != nil {
		t.Fatal(err)
	}
	hosttest.Eventually(t, "the copy runs on beta", func() bool {
		return len(s.Beta.Processes(regexp.MustCompile("^httpd"))) > 0
	})
	fixture.Check(t, drill.Signal(unix.SIGINT))
	if err := drill.Wait(t.Context()); err == nil || !strings.Contains(drill.Log(), "interrupted: the hosts remove") {
		t.Errorf("it ended so: %v\n%s", err, drill.Log())
	}
	hosttest.Run(t, desk.Host, "rm", "/var/log/drill.log")
	s.NothingLeft(t)
	fixture.Await(t, s, "it is remembered as interrupted", fixture.Of((*client.Client).Drills, "web-0"), func(all []api.Drill) bool {
		return slices.ContainsFunc(all, func(d api.Drill) bool { return d.Results[0].State == api.DrillInterrupted })
	})
}
