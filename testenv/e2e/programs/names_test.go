package programs

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

func TestNamesResolve(t *testing.T) {
	inTurn(t, newCluster(t, "nameserver", "httpd"), []subtest{
		{"before and after a move, and hosts reach their workloads", namesResolveAndHostsReach},
		{"in a root without any settings", namesResolveInABareRoot},
	})
}

// serveNames runs a name server on a host until the test ends.
func serveNames(t *testing.T, m *cluster.Member, argv ...string) {
	t.Helper()
	d := hosttest.Start(t, m.Host, "nameserver", argv...)
	t.Cleanup(func() {
		ctx, cancel := fixture.Context(t)
		defer cancel()
		fixture.Check(t, d.Kill(ctx))
	})
}

// namesResolveAndHostsReach: a program with an address of its own asks a name server on its host's loopback, with alpha's at
// 127.0.0.53 and beta's at 127.0.0.1. It finds names, its own too, before and after a move, and so does one that goes on asking at 127.0.0.53. Both
// hosts reach it, over a connection that stays.
func namesResolveAndHostsReach(t *testing.T, s *fixture.Cluster) {
	for _, on := range []struct {
		*cluster.Member
		server, says string
	}{{s.Alpha, "127.0.0.53", "192.0.2.1"}, {s.Beta, "127.0.0.1", "192.0.2.2"}} {
		fixture.Check(t, os.WriteFile(on.Path("/etc/resolv.conf"), []byte("nameserver "+on.server+"\n"), 0o644))
		serveNames(t, on.Member, "nameserver", "-listen", on.server+":53", "-says", on.says)
	}

	const address = "10.77.0.60"
	s.Do(t, "run", "web", "--host", "alpha", "--address", address+"/24", "--", "sh", "-c", `
httpd & nameserver -ask 127.0.0.53:53 &
while :; do echo "libc $(getent ahostsv4 app.example.com | head -n 1)"; echo "own $(getent hosts $(hostname))"; sleep 0.1; done`)
	finds := func(says string) {
		t.Helper()
		for _, line := range []string{"libc " + says, "own " + address, "udp [" + says + "] <nil>", "tcp [" + says + "] <nil>"} {
			hosttest.Eventually(t, "the workload says "+line, func() bool { return strings.Contains(tail(t, s, "web", 8), line) })
		}
	}
	finds("192.0.2.1")
	clients := map[string]net.Conn{}
	for _, m := range s.Workers {
		clients[m.Name] = fixture.Dial(t, m.Host, address+":8080")
	}
	for _, to := range []string{"beta", "alpha"} {
		s.Move(t, "web", to)
		if to == "beta" {
			finds("192.0.2.2")
		}
		for name, c := range clients {
			if err := get(c); err != nil {
				t.Errorf("the connection of %s ended with the move to %s: %v", name, to, err)
			}
		}
		for _, m := range s.Workers {
			if err := get(fixture.Dial(t, m.Host, address+":8080")); err != nil {
				t.Errorf("%s does not reach the workload on %s: %v", m.Name, to, err)
			}
		}
	}
	for _, c := range clients {
		c.Close()
	}
	s.Do(t, "rm", "--force", "web")

}

// get asks a web server over a connection that stays open.
func get(c net.Conn) error {
	if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: web\r\n\r\n"); err != nil {
		return err
	}
	a, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	_, err = io.Copy(io.Discard, a.Body)
	return err
}

// namesResolveInABareRoot: a root file system with one program and no /etc at all.
func namesResolveInABareRoot(t *testing.T, s *fixture.Cluster) {
	for _, m := range s.Workers {
		hosttest.Run(t, m.Host, "sh", "-c", "echo nameserver 127.0.0.53 > /etc/resolv.conf; mkdir -p /srv/bare")
		fixture.Check(t, m.Install(program(t, "nameserver"), "/srv/bare/nameserver"))
		serveNames(t, m, "/srv/bare/nameserver")
	}
	s.Do(t, "run", "bare", "--host", "alpha", "--address", "10.77.0.61/24", "--rootfs", "/srv/bare", "--", "/nameserver", "-ask", "127.0.0.1:53")
	finds := func() {
		t.Helper()
		for _, line := range []string{"udp [192.0.2.1] <nil>", "myself [10.77.0.61] <nil>"} {
			hosttest.Eventually(t, "the workload says "+line, func() bool { return strings.Contains(tail(t, s, "bare", 4), line) })
		}
	}
	finds()
	s.Move(t, "bare", "beta")
	finds()
	s.Do(t, "rm", "--force", "bare")
}
