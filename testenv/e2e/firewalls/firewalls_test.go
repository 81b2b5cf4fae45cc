package firewalls

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	workerapi "drover/worker/api"
)

const (
	traffic  = "/usr/local/bin/traffic"
	clientIP = "10.77.0.40"
	// units serve at the ports 7001 and 7002.
	units = `for service in held:7001 routed:7002; do
		printf '[Service]\nExecStart=` + traffic + ` -listen :%s\n' ${service#*:} >/etc/systemd/system/${service%:*}.service
	done; systemctl daemon-reload`
)

// firewall is an extra, the section of the manual with the same name, and what an administrator types besides.
type firewall struct{ name, openServices, closeTunnel, reload string }

func TestWorkloadsMoveBetweenHostsWithUfw(t *testing.T) {
	testMoves(t, firewall{"ufw", "ufw allow 7001,7002/tcp", "ufw delete allow 7203/udp", "ufw reload"})
}

func TestWorkloadsMoveBetweenHostsWithFirewalld(t *testing.T) {
	testMoves(t, firewall{"firewalld", "firewall-cmd --permanent --add-port 7001-7002/tcp", "firewall-cmd --remove-port 7203/udp", "firewall-cmd --reload"})
}

func testMoves(t *testing.T, f firewall) {
	c := fixture.New(t, cluster.Options{Systemd: true, WithOn: map[string][]string{"alpha": {f.name}, "beta": {f.name}}})
	c.AddClient(t, clientIP+"/24")
	c.Install(t, "./testenv/victims/traffic")
	manual := hosttest.Commands(t, "firewalls.md", f.name)
	ports, forwarding := manual[0], manual[1]
	for _, m := range c.Workers {
		hosttest.Shell(t, m.Host, units+"\n"+f.openServices+"\n"+ports)
	}
	hosttest.Shell(t, c.Alpha.Host, forwarding+"\nsystemctl start held routed")

	names := []string{"own", "inner", "held", "routed"}
	for _, line := range []string{
		"network add net 10.88.0.0/16",
		"run own --host alpha --address 10.77.0.50/24 -- " + traffic,
		"run inner --host alpha --network net --publish 7100:7000 -- " + traffic,
		"adopt held --host alpha --unit held --address 10.77.0.51/24",
		"adopt routed --host alpha --unit routed --network net",
	} {
		c.Do(t, strings.Fields(line)...)
	}

	t.Log("beta is opened as the doctor says")
	c.Do(t, "network", "encryption", "off") // a firewall takes WireGuard's datagrams for answers to its own host's
	hosttest.Shell(t, c.Beta.Host, f.closeTunnel)
	followAdvice(t, c, "7203/udp")
	c.Do(t, "network", "encryption", "on")
	followAdvice(t, c, "drover-+")

	inNetwork := func(name string, port uint16) string {
		addr, _ := c.Workload(t, name).Spec.Routed()
		return netip.AddrPortFrom(addr, port).String()
	}
	atHost := func(m *cluster.Member, port uint16) string {
		return netip.AddrPortFrom(netip.MustParsePrefix(m.Options.Address).Addr(), port).String()
	}
	ways := []way{
		{c.Client, "10.77.0.50:7000"}, {c.Alpha.Host, "10.77.0.50:7000"}, {c.Client, "10.77.0.51:7001"},
		{c.Client, atHost(c.Alpha, 7100)}, {c.Alpha.Host, inNetwork("inner", 7000)},
	}
	open := map[string]net.Conn{
		"to routed at its host's address": way{c.Client, atHost(c.Alpha, 7002)}.open(t),
		"from routed":                     outgoing(t, c, atHost(c.Alpha, 7002)),
		"from inner":                      outgoing(t, c, atHost(c.Alpha, 7100)),
	}
	for _, w := range ways {
		open[w.String()] = w.open(t)
	}
	goOn := func(when string, more ...way) {
		t.Helper()
		for what, conn := range open {
			if err := echoes(conn); err != nil {
				t.Errorf("%s, the connection %s: %v", when, what, err)
			}
		}
		for _, w := range append(more, ways...) {
			conn := w.open(t)
			if err := errors.Join(echoes(conn), conn.Close()); err != nil {
				t.Errorf("%s, a new connection %s: %v", when, w, err)
			}
		}
		if t.Failed() {
			t.FailNow()
		}
	}
	goOn("at first")

	c.LeaveClients(t, "routed")
	var moves []migration.ID
	for _, name := range names {
		id := fixture.Decode[api.Migration](t, c, "migrate", name, "--to", "beta", "--probation", "3m", "--detach").ID
		c.AwaitMigration(t, id, name+" runs on beta", func(m api.Migration) bool { return m.Phase == migration.Released })
		moves = append(moves, id)
	}
	reloadBesideFences(t, c.Alpha.Host, f)
	// Without the cut, the client would hear of the end of the copies.
	fixture.Check(t, errors.Join(c.Beta.Link().Cut(), c.Beta.Kill(t.Context()), c.Beta.PowerOn(t.Context())))
	for _, id := range moves {
		if m := c.AwaitEnd(t, id); m.Phase != migration.RolledBack {
			t.Fatalf("the move of %s has ended as %s: %s", m.Workload, m.Phase, m.Reason)
		}
	}
	goOn("after the rollback")

	for _, name := range names {
		c.Move(t, name, "beta")
	}
	throughBeta := []way{{c.Client, atHost(c.Beta, 7100)}, {c.Alpha.Host, inNetwork("routed", 7002)}}
	goOn("on beta", throughBeta...)
	for _, m := range c.Workers {
		hosttest.Shell(t, m.Host, f.reload)
	}
	goOn("after a reload", throughBeta...)

	for _, name := range names { // whose tracker still has the connections as they were when they left
		c.Move(t, name, "alpha")
	}
	goOn("back on alpha", throughBeta[0])
}

// reloadBesideFences reloads the firewall of a host that has fences. All of drover's tables must stay. One that the worker
// has put back would have another handle.
func reloadBesideFences(t *testing.T, h *host.Host, f firewall) {
	t.Helper()
	const tables = "nft --handle --terse list ruleset | grep '^table .* drover' | sort"
	before := fixture.Sh(t, h, tables)
	if !strings.Contains(before, "drover-fence-") {
		t.Fatalf("%s has no fence among its tables:\n%s", h.Name, before)
	}
	hosttest.Shell(t, h, f.reload)
	if after := fixture.Sh(t, h, tables); after != before {
		t.Errorf("%s had the tables\n%s\nand after the reload it has\n%s", h.Name, before, after)
	}
}

// followAdvice waits until the doctor refuses beta with commands that have a word, and runs them there.
func followAdvice(t *testing.T, c *fixture.Cluster, word string) {
	t.Helper()
	var commands string
	doctor := func(c *client.Client, ctx context.Context) (api.DoctorReport, error) {
		return c.Doctor(ctx, "inner", "beta")
	}
	fixture.Await(t, c, "the doctor advises a command with "+word, doctor, func(r api.DoctorReport) bool {
		return slices.ContainsFunc(r.Findings, func(f workerapi.Finding) bool {
			_, commands, _ = strings.Cut(f.Mend, "with: ")
			return f.Verdict == workerapi.NoGo && strings.Contains(commands, word)
		})
	})
	hosttest.Shell(t, c.Beta.Host, commands)
}

// way is where a client connects from, and to.
type way struct {
	from *host.Host
	to   string
}

func (w way) String() string { return fmt.Sprintf("from %s to %s", w.from.Name, w.to) }

// open returns a connection on which the server echoes.
func (w way) open(t *testing.T) net.Conn {
	t.Helper()
	conn := fixture.Dial(t, w.from, w.to)
	_, err := fmt.Fprintln(conn, "echo")
	fixture.Check(t, err)
	return conn
}

// outgoing has the server at an address connect to the client, and returns the client's end. The server echoes on it, so
// after a move its firewall first sees a segment from outside.
func outgoing(t *testing.T, c *fixture.Cluster, server string) net.Conn {
	t.Helper()
	l, err := c.Client.Listen(t.Context(), "tcp", clientIP+":0")
	fixture.Check(t, err)
	defer l.Close()
	order := fixture.Dial(t, c.Client, server)
	_, err = fmt.Fprintln(order, "call", l.Addr())
	fixture.Check(t, err)
	said, err := io.ReadAll(order)
	if err = errors.Join(err, order.Close()); err != nil || string(said) != "<nil>\n" {
		t.Fatalf("the server at %s cannot connect to the client: %s, %v", server, said, err)
	}
	conn, err := l.Accept()
	fixture.Check(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// echoes sends more than a window of TCP, and compares what comes back.
func echoes(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(hosttest.Patience / 4)); err != nil {
		return err
	}
	sent := bytes.Repeat([]byte("drover"), 5000)
	got := make([]byte, len(sent))
	for range 100 {
		if _, err := conn.Write(sent); err != nil {
			return err
		}
		if _, err := io.ReadFull(conn, got); err != nil {
			return err
		}
		if !bytes.Equal(sent, got) {
			return errors.New("the answer is wrong")
		}
	}
	return nil
}
