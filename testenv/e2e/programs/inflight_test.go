package programs

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// oneByOne serves one connection at a time, so that others always wait to be accepted. It tells each client how often
// it has asked, pads that to more than TCP sends at once, and closes the connection.
const oneByOne = `import socket, time
listener, asked = socket.create_server(("", 8080)), {}
listener.setsockopt(socket.SOL_SOCKET, 32, 4 << 20)  # SO_SNDBUFFORCE: no answer blocks
while True:
    c, _ = listener.accept()
    if who := c.recv(1):
        asked[who] = asked.get(who, 0) + 1
        time.sleep(0.005)
        c.sendall(b"%*d" % (2 << 20 if who == b"!" else 200000, asked[who]))
    c.close()
`

var inFlightMoves = flag.Int("in-flight-moves", 2, "how often a server with a connection for each request moves")

// askOnce asks oneByOne over a new connection, and reads until that ends.
func askOnce(s *fixture.Cluster, address string, who byte) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hosttest.Patience)
	defer cancel()
	c, err := s.Client.Dial(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(hosttest.Patience))
	if _, err := c.Write([]byte{who}); err != nil {
		return "", err
	}
	b, err := io.ReadAll(c)
	return string(bytes.TrimSpace(b)), err
}

// keepAsking has four clients check every answer of oneByOne until the test ends. answered waits for a new answer to
// each.
func keepAsking(t *testing.T, s *fixture.Cluster, address string) (answered func()) {
	fixture.Dial(t, s.Client, address).Close()
	var counts [4]atomic.Int64
	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	for i := range counts {
		clients.Go(func() {
			for t.Context().Err() == nil {
				got, err := askOnce(s, address, byte(i))
				if want := fmt.Sprint(counts[i].Add(1)); got != want || err != nil {
					t.Errorf("client %d got %q, want %s: %v", i, got, want, err)
					return
				}
			}
		})
	}
	return func() {
		for i := range counts {
			before := counts[i].Load()
			hosttest.Eventually(t, "a client is answered", func() bool { return t.Failed() || counts[i].Load() > before+1 })
		}
	}
}

func TestAServerWithAConnectionForEachRequestLosesNoAnswer(t *testing.T) {
	inTurn(t, newCluster(t), []subtest{
		{"run", func(t *testing.T, s *fixture.Cluster) { losesNoAnswer(t, s, "run") }},
		{"adopt", func(t *testing.T, s *fixture.Cluster) { losesNoAnswer(t, s, "adopt") }},
	})
}

// losesNoAnswer moves oneByOne under its clients. kind is the verb that makes it a workload.
func losesNoAnswer(t *testing.T, s *fixture.Cluster, kind string) {
	how := []string{"--", "python3", "-c", oneByOne}
	if kind == "adopt" {
		const start = `echo 20000 > /proc/sys/kernel/ns_last_pid; setsid python3 -c "$0" <>/dev/null >&0 2>&0 & echo $!`
		how = []string{"--pid", hosttest.Run(t, s.Alpha.Host, "sh", "-c", start, oneByOne)}
	}
	s.Do(t, append([]string{kind, "web", "--host", "alpha", "--address", "10.77.0.62/24"}, how...)...)
	t.Cleanup(func() { s.Ask(t, "rm", "--force", "web") }) // after the clients have ended
	answered := keepAsking(t, s, "10.77.0.62:8080")
	for i := range *inFlightMoves {
		answered()
		s.Move(t, "web", s.Workers[(i+1)%2].Name)
	}
	answered()
	if kind == "run" {
		s.Do(t, "checkpoint", "web", "--dir", "/root/web")
		defer on(t, s.Workers[*inFlightMoves%2], "rm -r /root/web")
		answered()
		movesDespiteADeafClient(t, s, "10.77.0.62:8080")
		answered()
	}
	for _, m := range s.Workers {
		if left := hosttest.Run(t, m.Host, "nft", "list", "tables"); strings.Contains(left, "drover-gate") {
			t.Errorf("%s is left with\n%s", m.Name, left)
		}
	}
}

// movesDespiteADeafClient moves web while a client does not take a long answer: that connection alone is given up.
func movesDespiteADeafClient(t *testing.T, s *fixture.Cluster, address string) {
	deaf := fixture.Dial(t, s.Client, address)
	if _, err := deaf.Write([]byte("!")); err != nil {
		t.Fatal(err)
	}
	if m := s.Move(t, "web", s.Workers[(*inFlightMoves+1)%2].Name); m.Progress.Stranded != 1 {
		t.Errorf("the migration counts %d connections that break, want 1", m.Progress.Stranded)
	}
}
