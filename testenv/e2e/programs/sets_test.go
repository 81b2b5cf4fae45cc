package programs

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

var (
	setMoves = flag.Int("set-moves", 0, "how often more the set of nginx, an application and redis moves under load")
	setRest  = flag.Duration("set-rest", 20*time.Millisecond, "between two requests of each of its clients")
)

// shopSite installs a site as it is commonly run. nginx opens a connection to the application for each request, and the
// application keeps one to redis. Both listen on loopback only.
const shopSite = `cat > /srv/shop.py <<'END'
import socket
redis, listener = socket.create_connection(("127.0.0.1", 6379)).makefile("rwb"), socket.create_server(("127.0.0.1", 8000))
while True:
    c, _ = listener.accept()
    if request := c.recv(4096):
        redis.write(b"INCR %s\r\n" % request.split()[1])
        redis.flush()
        c.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + redis.readline()[1:].strip().rjust(20000))
    c.close()
END
printf '[Unit]\nAfter=redis-server.service\n[Service]\nExecStart=/usr/bin/python3 /srv/shop.py\n' > /etc/systemd/system/shop.service
echo 'server { listen 80; access_log off; location / { proxy_pass http://127.0.0.1:8000; } }' > /etc/nginx/sites-available/default
systemctl daemon-reload`

// shoppers has four clients check every count of the shop until stop is called. Two of them connect anew for each request.
func shoppers(t *testing.T, s *fixture.Cluster, address string) (answered func(), stop func()) {
	var counts [4]atomic.Int64
	var over atomic.Bool
	var clients sync.WaitGroup
	for i := range counts {
		v := visit(t, s, address)
		clients.Go(func() {
			for ; !over.Load(); time.Sleep(*setRest) {
				got, err := v.page("/" + strconv.Itoa(i))
				if want := fmt.Sprint(counts[i].Add(1)); strings.TrimSpace(string(got)) != want || err != nil {
					t.Errorf("client %d got %.40q, want %s: %v", i, strings.TrimSpace(string(got)), want, err)
					return
				}
				if i%2 == 0 {
					v.leave()
				}
			}
		})
	}
	stop = sync.OnceFunc(func() {
		over.Store(true)
		clients.Wait()
		t.Logf("%d requests", counts[0].Load()+counts[1].Load()+counts[2].Load()+counts[3].Load())
	})
	t.Cleanup(stop)
	return func() {
		for i := range counts {
			before := counts[i].Load()
			hosttest.Eventually(t, "a client is answered", func() bool { return t.Failed() || counts[i].Load() > before+1 })
		}
	}, stop
}

func TestASiteOnLoopbackIsDrainedUnderLoad(t *testing.T) {
	s := serviceCluster(t, shopSite)
	on(t, s.Alpha, "systemctl start redis-server nginx shop")
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha", "--address", "10.77.0.63/24")
	s.Do(t, "adopt", "shop", "--unit", "shop", "--host", "alpha")
	s.Do(t, "adopt", "cache", "--unit", "redis-server", "--host", "alpha")
	soon(t, s.Alpha, "grep -q ':1F40 00000000:0000 0A' /proc/net/tcp")
	answered, stop := shoppers(t, s, "10.77.0.63:80")
	together := func() *cluster.Member {
		t.Helper()
		web := s.Workload(t, "web")
		for _, name := range []string{"shop", "cache"} {
			if w := s.Workload(t, name); w.Owner != web.Owner || w.Migration != "" || w.Labels[api.SetLabel] != web.Labels[api.SetLabel] {
				t.Fatalf("web is on %s with the labels %v, and %s on %s with %v", web.Owner, web.Labels, name, w.Owner, w.Labels)
			}
		}
		return s.Member(t, web.Owner)
	}
	answered()

	s.Refuses(t, errs.Refused, []string{"shop talks to cache at 127.0.0.1:6379"}, "migrate", "cache", "--to", "beta")
	s.Refuses(t, errs.Refused, []string{"when it leaves this host"}, "migrate", "cache", "--to", "beta", "--alone")
	awaitReport(t, s, "web", "beta", "the doctor has seen nginx talk to the application", func(r api.DoctorReport) bool {
		return len(findings(r, "NO-GO set", "drover migrate web --to beta --with shop,cache")) > 0
	})

	s.Do(t, "drain", "alpha")
	t.Log(s.Do(t, "list", "moves")) // it says why, if the drain needed a second attempt
	answered()
	host := together()
	if host == s.Alpha {
		t.Fatal("the set is still on alpha")
	}
	s.Do(t, "uncordon", "alpha")
	for i := range *setMoves {
		from := host
		m := s.Move(t, "shop", map[bool]string{false: "alpha", true: "beta"}[host == s.Alpha], "--with", "web")
		answered()
		t.Logf("move %d: blackout %s", i, m.Blackout)
		if host = together(); host == from {
			t.Fatal("the set has not moved")
		}
	}
	stop()

	// If a member dies in probation while another that keeps files runs on, all stay.
	other := s.Workers[map[bool]int{false: 0, true: 1}[host == s.Alpha]]
	crash := crashesInProbation(t, s, "shop", other, func() { on(t, other, "kill -9 $(pgrep -f '[s]hop.py')") })
	awaitSettled(t, s, "web")
	awaitSettled(t, s, "cache")
	if len(crash.With) != 2 || together() != other {
		t.Fatalf("shop has moved with %v, and the set is on %s", crash.With, together().Name)
	}
	s.Do(t, "rm", "shop", "--host", host.Name)
	soon(t, other, "grep -q ':1F40 00000000:0000 0A' /proc/net/tcp")
	if got, err := visit(t, s, "10.77.0.63:80").page("/again"); strings.TrimSpace(string(got)) != "1" {
		t.Errorf("after the crash the site answers %.40q: %v", strings.TrimSpace(string(got)), err)
	}
	for _, m := range s.Workers {
		soon(t, m, "! nft list tables | grep -e drover-set -e drover-gate -e CRIU")
	}
}
