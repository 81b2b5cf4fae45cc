package programs

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// counterUnits installs services that count the lines of all their clients, in memory. With /tmp/ring-NAME one
// cannot be dumped, and with /tmp/broken-NAME it does not start.
const counterUnits = `cat > /srv/counter.py <<'END'
import ctypes, itertools, os, socket, sys, threading
name, port = sys.argv[1], int(sys.argv[2])
assert not os.path.exists("/tmp/broken-" + name)
if os.path.exists("/tmp/ring-" + name): assert ctypes.CDLL(None).syscall(425, 4, ctypes.create_string_buffer(bytes(9) + bytes([16]), 120)) >= 0
count, door = itertools.count(1), socket.create_server(("", port))
def serve(c):
    with c:
        for _ in c.makefile(): c.sendall(b"%d\n" % next(count))
while True: threading.Thread(target=serve, args=door.accept()[:1], daemon=True).start()
END
for unit in web:8000 mta:2500; do
	printf '[Service]\nExecStart=/usr/bin/python3 /srv/counter.py %s %s\n' ${unit%:*} ${unit#*:} > /etc/systemd/system/${unit%:*}.service
done
systemctl daemon-reload`

// nextCountIs fails unless a counter's next answer on a connection is want.
func nextCountIs(t *testing.T, conn net.Conn, want int) {
	t.Helper()
	if got := (tiedTree{t, conn}).ask("next"); got != fmt.Sprint(want) {
		t.Fatalf("the counter at %s says %q, want %d", conn.RemoteAddr(), got, want)
	}
}

func TestTheAddressOfOneMemberServesItsSet(t *testing.T) {
	s := serviceCluster(t, counterUnits)
	on(t, s.Alpha, "systemctl start web mta")
	s.Do(t, "adopt", "web", "--unit", "web", "--host", "alpha", "--address", "10.77.0.63/24")
	s.Do(t, "adopt", "mta", "--unit", "mta", "--host", "alpha")
	s.Do(t, "label", "service", "web", "mta", api.SetLabel+"=site")
	s.Refuses(t, errs.Conflict, []string{"is taken"}, "update", "mta", "--address", "10.77.0.63/24", "--dry-run")
	kept := fixture.Dial(t, s.Client, "10.77.0.63:2500")
	nextCountIs(t, kept, 1)

	if report := s.Do(t, "doctor", "site", "--to", "beta"); strings.Contains(report, "no address moves") {
		t.Errorf("the doctor says:\n%s", report)
	}
	stop := keepsCounting(t, s, "10.77.0.63:2500", 2)
	s.Do(t, "drain", "alpha", "--to", "beta")
	next := stop()
	nextCountIs(t, kept, next)
	s.Do(t, "uncordon", "alpha")

	t.Log("a client at the host's own address would be left behind")
	nextCountIs(t, fixture.Dial(t, s.Client, on(t, s.Beta, "hostname -I | cut -d' ' -f1")+":2500"), next+1)
	refused := s.Ask(t, "drain", "beta", "--to", "alpha", "--reset-connections")
	if !strings.Contains(refused.String(), "clients use this host's address") || s.Workload(t, "mta").Owner != "beta" {
		t.Errorf("the drain says:\n%s", refused)
	}
	if report := s.Ask(t, "doctor", "site", "--to", "alpha"); !strings.Contains(report.Out, "let them use 10.77.0.63") {
		t.Errorf("the doctor says:\n%s", report)
	}
}

// keepsCounting has a client connect to a counter anew for each count, from first on. stop returns the next count.
func keepsCounting(t *testing.T, s *fixture.Cluster, address string, first int) (stop func() int) {
	var over atomic.Bool
	var client sync.WaitGroup
	next := first
	client.Go(func() {
		for ; !over.Load(); next++ {
			got, err := countOnce(t.Context(), s, address)
			if got != next {
				t.Errorf("the counter at %s says %d, want %d: %v", address, got, next, err)
				return
			}
			time.Sleep(*setRest)
		}
	})
	stop = func() int {
		over.Store(true)
		client.Wait()
		return next
	}
	t.Cleanup(func() { stop() })
	return stop
}

func countOnce(ctx context.Context, s *fixture.Cluster, address string) (count int, err error) {
	conn, err := s.Client.Dial(ctx, "tcp", address)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(hosttest.Patience))
	fmt.Fprintln(conn)
	_, err = fmt.Fscanln(conn, &count)
	return count, err
}
