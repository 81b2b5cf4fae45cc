package moves

import (
	"bufio"
	"context"
	_ "embed"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

var (
	//go:embed testdata/gateway.py
	gatewayProgram string
	//go:embed testdata/gateway.sh
	gatewaySetup string
)

// gateway is a connection to a workload that has set up its own network, and evaluates Python.
type gateway struct {
	net.Conn
	answers *bufio.Reader
}

// dialGateway connects through the workload's second address and a port that it redirects.
func (g *ground) dialGateway(t *testing.T) (w gateway) {
	t.Helper()
	hosttest.Eventually(t, "the gateway listens", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		conn, err := g.Client.Dial(ctx, "tcp", "10.77.0.62:7001")
		if err != nil && g.Workload(t, "gateway").Status.State == workload.Exited {
			t.Fatal(g.Logs(t, "gateway", 0))
		}
		w = gateway{conn, bufio.NewReader(conn)}
		return err == nil
	})
	t.Cleanup(func() { w.Close() })
	return w
}

func (w gateway) ask(t *testing.T, expression string) string {
	t.Helper()
	_ = w.SetDeadline(time.Now().Add(hosttest.Patience)) // the read says what is wrong
	fmt.Fprintln(w, expression)
	answer, err := w.answers.ReadString('\n')
	if err != nil {
		t.Fatalf("%s: %v", expression, err)
	}
	return strings.TrimSpace(answer)
}

// isAsItWas checks the gateway's settings, and that they work.
func (g *ground) isAsItWas(t *testing.T, w gateway, when, settings string) {
	t.Helper()
	hosttest.Eventually(t, "the fence is gone "+when, func() bool { return w.ask(t, "'drover-fence' in sh('nft list tables')") == "False" })
	if diff := cmp.Diff(strings.Split(settings, "|"), strings.Split(w.ask(t, "settings()"), "|")); diff != "" {
		t.Errorf("%s, the settings differ (-before +after):\n%s", when, diff)
	}
	if w.ask(t, "tunnels()") != "True" {
		t.Errorf("%s, the tun device gets something else", when)
	}
	w.ask(t, "member.sendto(b'out', ('239.1.2.3', 9))")
	group, err := g.Client.Dial(t.Context(), "udp", "239.1.2.3:5353")
	if err != nil {
		t.Fatal(err)
	}
	defer group.Close()
	hosttest.Eventually(t, "the group's datagrams arrive "+when, func() bool {
		fmt.Fprint(group, when)
		return w.ask(t, fmt.Sprintf("heard(%q)", when)) == "True"
	})
}

func TestWhatAWorkloadSetInItsNetworkComesAlong(t *testing.T) {
	g := newGround(t, cluster.Options{With: []string{"python"}})
	hosttest.Run(t, g.Client, "ip", "route", "add", "224.0.0.0/4", "dev", "eth0")
	g.Do(t, "run", "gateway", "--host", "alpha", "--address", "10.77.0.61/24", "--", "python3", "-c", gatewayProgram, gatewaySetup)
	defer func() {
		if t.Failed() {
			t.Log(g.Drover(t.Context(), "logs", "gateway"))
		}
	}()
	w := g.dialGateway(t)
	settings := w.ask(t, "settings()")

	// Whoever gets through to the closed port, at whatever moment, stays in its queue.
	knocking, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		for knocking.Err() == nil {
			ctx, cancel := context.WithTimeout(knocking, 20*time.Millisecond)
			if conn, err := g.Client.Dial(ctx, "tcp", "10.77.0.61:6379"); err == nil {
				conn.Close()
			}
			<-ctx.Done()
			cancel()
		}
	}()
	for _, to := range []string{"beta", "alpha"} {
		g.Move(t, "gateway", to, "--probation", "50ms")
		g.isAsItWas(t, w, "on "+to, settings)
		if size := w.ask(t, "connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG) > 1000"); size != "True" {
			t.Errorf("on %s, its connection has small segments", to)
		}
	}
	if stop(); w.ask(t, "select.select([closed], [], [], 0)[0]") != "[]" {
		t.Error("a port that the workload had closed was open")
	}

	w.ask(t, "sh('ip link add overlay type vxlan id 7 dstport 4789')")
	if a := g.Ask(t, "doctor", "gateway", "--to", "beta"); !a.Is(errs.Refused) || !strings.Contains(a.Out+a.Complaint, "link overlay") {
		t.Errorf("of a link that cannot be carried, the doctor says: %s", a)
	}
	g.Refuses(t, errs.Refused, []string{"link overlay"}, "checkpoint", "gateway", "--dir", "/var/tmp/refused")
	w.ask(t, "sh('ip link delete overlay')")

	g.Do(t, "checkpoint", "gateway", "--dir", "/var/tmp/gateway", "--final-state", "dead")
	g.AwaitState(t, "gateway", workload.Exited)
	g.Do(t, "restore", "gateway", "--host", "alpha", "--dir", "/var/tmp/gateway")
	g.isAsItWas(t, w, "after a restore", settings)

	g.Do(t, "protect", "gateway", "--every", "1h")
	g.AwaitWorkload(t, "gateway", "it has a restore point", func(w api.Workload) bool {
		return w.Status.Points != nil && !w.Status.Points.Newest.IsZero()
	})
	g.Do(t, "stop", "gateway", "--signal", "KILL")
	g.AwaitState(t, "gateway", workload.Exited)
	g.Do(t, "recover", "gateway", "--to", "beta")
	w = g.dialGateway(t)
	g.isAsItWas(t, w, "after a recovery", settings)

	// Without a tun device, CRIU works inside the namespace.
	w.ask(t, "drop_tuns()")
	settings = w.ask(t, "settings()")
	g.Move(t, "gateway", "alpha", "--probation", "50ms")
	g.isAsItWas(t, w, "without tun devices", settings)
}
