package sockets

import (
	"bufio"
	_ "embed"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

const address = "10.77.0.50"

//go:embed testdata/server.py
var server []byte

const serverUnit = `printf '%s\n' '[Service]' Type=notify User=www-data 'AmbientCapabilities=CAP_NET_ADMIN CAP_SETUID' \
	ExecStart=/usr/local/bin/server.py >/etc/systemd/system/server.service
systemctl daemon-reload`

// newSite returns a cluster with a client, whose host alpha runs the service "server".
func newSite(t *testing.T) *fixture.Cluster {
	t.Helper()
	c := fixture.New(t, cluster.Options{Systemd: true})
	c.AddClient(t, "10.77.0.40/24")
	for _, m := range c.Workers {
		fixture.Check(t, os.WriteFile(m.Path("/usr/local/bin/server.py"), server, 0o755))
		fixture.Sh(t, m.Host, serverUnit)
	}
	fixture.Sh(t, c.Alpha.Host, "systemctl start server")
	c.Do(t, "adopt", "server", "--unit", "server", "--host", "alpha", "--address", address+"/24")
	return c
}

// session is a client's connection to the service.
type session struct {
	net.Conn
	answers *bufio.Reader
}

func dial(t *testing.T, c *fixture.Cluster) session {
	t.Helper()
	conn := fixture.Dial(t, c.Client, address+":7000")
	return session{conn, bufio.NewReader(conn)}
}

func (s session) ask(expression string) (string, error) {
	_ = s.SetDeadline(time.Now().Add(time.Minute)) // the calls below report a closed connection
	if _, err := fmt.Fprintln(s, expression); err != nil {
		return "", err
	}
	answer, err := s.answers.ReadString('\n')
	return strings.TrimSpace(answer), err
}

func (s session) expect(t *testing.T, expression, want string) {
	t.Helper()
	if got, err := s.ask(expression); err != nil || got != want {
		t.Fatalf("%s is %q (error: %v), want %q", expression, got, err, want)
	}
}

func (s session) keep(t *testing.T, name, expression string) {
	t.Helper()
	s.expect(t, fmt.Sprintf("keep(%q, %s)", name, expression), "kept")
}
