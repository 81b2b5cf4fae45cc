package programs

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// tied answers each line with its value as a Python expression. It asks nobody but SSSD for users.
const tied = `import ctypes, errno, pwd, socket, syslog, threading
ctypes.CDLL(None).__nss_configure_lookup(b"passwd", b"sss")
held = {}
def call(name, family, kind, address):
    held[name] = socket.socket(family, kind)
    held[name].connect(address)
def reads(name):
    try:
        return held[name].recv(99, socket.MSG_DONTWAIT).decode() or "EOF"
    except OSError as e:
        return errno.errorcode[e.errno]
def serve(c):
    for line in c.makefile():
        try:
            said = eval(line)
        except Exception as e:
            said = repr(e)
        c.send(b"%s\n" % str(said).encode())
door = socket.create_server(("", 7070))
while True:
    threading.Thread(target=serve, args=(door.accept()[0],)).start()
`

// withSSSD starts an SSSD that serves the host's own users, and two whose comment is the host's name. Those are no local
// accounts, which a move would bring.
const withSSSD = `umask 077
printf '[sssd]\nservices = nss\ndomains = example\n[domain/example]\nid_provider = proxy\nproxy_lib_name = files\nauth_provider = none\n' > /etc/sssd/sssd.conf
{ cat /etc/passwd; for n in 1 2; do echo "user$n:x:500$n:500$n:$(hostname):/:/bin/false"; done; } | install -m 644 /dev/stdin /run/directory
printf '[Service]\nBindReadOnlyPaths=/run/directory:/etc/passwd\n' | install -Dm 644 /dev/stdin /run/systemd/system/sssd.service.d/users.conf
systemctl daemon-reload; systemctl restart sssd`

// tiedTree is a connection with that program, or another that answers a line with a line.
type tiedTree struct {
	t    *testing.T
	conn net.Conn
}

func (p tiedTree) ask(expression string) string {
	p.t.Helper()
	_ = p.conn.SetDeadline(time.Now().Add(hosttest.Patience))
	fmt.Fprintln(p.conn, expression)
	got, err := bufio.NewReader(p.conn).ReadString('\n')
	if err != nil {
		p.t.Fatalf("%s: %v", expression, err)
	}
	return strings.TrimSpace(got)
}

func (p tiedTree) says(expression, want string) {
	p.t.Helper()
	if got := p.ask(expression); got != want {
		p.t.Fatalf("%s is %s, not %s", expression, got, want)
	}
}

// usesServicesOf fails unless the program gets its users from a host's SSSD and logs to its journal. Its own socket to
// the log, unlike the C library's, is never connected again by the program.
func (p tiedTree) usesServicesOf(m *cluster.Member) {
	p.t.Helper()
	for range 2 { // the second answers are from the cache
		p.says(`pwd.getpwnam("user1").pw_gecos + " " + pwd.getpwuid(5002).pw_gecos`, m.Name+" "+m.Name)
	}
	p.says(`any(l.endswith("/var/lib/sss/mc/passwd\n") for l in open("/proc/self/maps"))`, "True")
	mark := fmt.Sprint(time.Now().UnixNano())
	p.says(`syslog.syslog("libc `+mark+`") or held["log"].send(b"<14>tied: own `+mark+`") > 0`, "True")
	soon(p.t, m, `test $(journalctl -o cat --since -5min | grep -c `+mark+`) = 2`)
}

// peerOf lets the program connect to a listener, and returns the listener's end.
func (p tiedTree) peerOf(l net.Listener, call string) net.Conn {
	p.t.Helper()
	p.says(call, "None")
	c, err := l.Accept()
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(hosttest.Patience))
	return c
}

func TestConnectionsThatCannotMoveAreMadeAnewOrReset(t *testing.T) {
	s := newClusterOf(t, cluster.Options{Systemd: true, With: []string{"podman", "tools"}}) // the layers of the test of bridges
	for i, m := range s.Workers {
		for path, text := range map[string]string{"/srv/tied.py": tied, "/etc/systemd/system/tied.service": "[Service]\nExecStart=/usr/bin/python3 /srv/tied.py\nProtectSystem=strict\n"} {
			fixture.Check(t, os.WriteFile(m.Path(path), []byte(text), 0o644))
		}
		on(t, m, fmt.Sprintf("systemctl daemon-reload; echo %d > /proc/sys/kernel/ns_last_pid", 10000*(i+1)))
	}
	on(t, s.Alpha, withSSSD)
	hostServicesAreConnectedAnew(t, s)
	connectionsAreReset(t, s)
}

const callLog = `call("log", socket.AF_UNIX, socket.SOCK_DGRAM, "/dev/log")`

func hostServicesAreConnectedAnew(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "own", "--host", "alpha", "--address", "10.77.0.61/24", "--", "python3", "/srv/tied.py")
	p := tiedTree{t, fixture.Dial(t, s.Client, "10.77.0.61:7070")}
	p.says(callLog, "None")
	p.usesServicesOf(s.Alpha)
	s.Refuses(t, errs.Refused, []string{"SSSD, which does not run here"}, "migrate", "own", "--to", "beta")
	on(t, s.Beta, withSSSD)

	on(t, s.Alpha, "rm /var/lib/sss/mc/passwd; systemctl restart sssd") // the tree has a deleted cache now
	s.Move(t, "own", "beta")
	s.Move(t, "own", "alpha") // with the empty one that it has got instead
	p.usesServicesOf(s.Alpha)

	s.Do(t, "protect", "own", "--every", "1h")
	newestPoint(t, s, "own")
	p.usesServicesOf(s.Alpha)
	s.Do(t, "stop", "own", "--grace", "0s")
	s.Do(t, "recover", "own")
	tiedTree{t, fixture.Dial(t, s.Client, "10.77.0.61:7070")}.usesServicesOf(s.Beta)
	s.Do(t, "rm", "--force", "own")
}

func connectionsAreReset(t *testing.T, s *fixture.Cluster) {
	on(t, s.Alpha, "systemctl start tied")
	s.Do(t, "adopt", "tied", "--unit", "tied", "--host", "alpha", "--address", "10.77.0.60/24")
	p := tiedTree{t, fixture.Dial(t, s.Client, "10.77.0.60:7070")}
	p.says(callLog, "None")
	p.usesServicesOf(s.Alpha)

	far, err := s.Client.Listen(t.Context(), "tcp", "10.77.0.40:5432")
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	const callFar = `call("far", socket.AF_INET, socket.SOCK_STREAM, ("10.77.0.40", 5432))`
	peer := p.peerOf(far, callFar)
	p.says(`call("bus", socket.AF_UNIX, socket.SOCK_STREAM, "/run/dbus/system_bus_socket") or held["bus"].send(b"\0")`, "1")
	p.says(`call("udp", socket.AF_INET, socket.SOCK_DGRAM, ("10.77.0.40", 8125))`, "None")
	s.Refuses(t, errs.Refused, []string{"to 10.77.0.40:5432", "system_bus_socket", "UDP"}, "migrate", "tied", "--to", "beta")
	if said := s.Ask(t, "doctor", "tied", "--to", "beta", "--reset-connections", "--verbose"); said.Code != 0 || !strings.Contains(said.Out, "to 10.77.0.40:5432") {
		t.Fatalf("the doctor does not accept and list what would be reset:\n%s", said.Out)
	}

	if said := s.Do(t, "drain", "alpha", "--reset-connections", "--dry-run"); !strings.Contains(said, "beta") || strings.Contains(said, "skipped") {
		t.Errorf("the dry run of a drain does not accept the resets:\n%s", said)
	}

	// A move that fails after the dump resets nothing.
	on(t, s.Beta, "ip route add prohibit 10.77.0.40/32")
	if m, _ := s.Migrate(t.Context(), nil, "tied", "beta", "--reset-connections"); m.Phase != migration.RolledBack {
		t.Fatalf("without a route to its peers the move has ended as %s: %s", m.Phase, m.Reason)
	}
	on(t, s.Beta, "ip route del prohibit 10.77.0.40/32")
	p.says(`reads("bus") + " " + reads("far") + " " + str(held["far"].send(b"x"))`, "EAGAIN EAGAIN 1")
	if n, err := peer.Read(make([]byte, 9)); n != 1 {
		t.Fatalf("after a rollback the peer reads %d bytes: %v", n, err)
	}

	// The peer learns of it while the source is still held. A source that is reclaimed finds its end reset too.
	failsProbation(t, s, "tied", s.Beta, func() {
		isReset(t, peer)
		on(t, s.Beta, "kill -9 $(pgrep -xf '/usr/bin/python3 /srv/tied.py')")
	}, "--reset-connections", "--probation", "10m")
	p = tiedTree{t, fixture.Dial(t, s.Client, "10.77.0.60:7070")}
	p.says(`reads("far") + " " + reads("bus")`, "ECONNRESET EOF")

	peer = p.peerOf(far, callFar)
	p.says(`call("bus", socket.AF_UNIX, socket.SOCK_STREAM, "/run/dbus/system_bus_socket") or held["bus"].send(b"\0")`, "1")
	p.usesServicesOf(s.Alpha)
	s.Do(t, "update", "tied", "--reset-connections")
	takePids(t, s.Beta, pidsOf(t, s, "tied"))
	s.Move(t, "tied", "beta")
	isReset(t, peer)
	p.says(`" ".join(reads(name) for name in ["far", "far", "bus", "bus"])`, "ECONNRESET EOF ECONNRESET EOF")
	p.says(`held["udp"].getsockname()[0]`, on(t, s.Beta, `ip -o route get 10.77.0.40 | grep -oP "src \K\S+"`))
	p.usesServicesOf(s.Beta)
	s.Move(t, "tied", "alpha") // with sockets that were reset and never closed
	p.usesServicesOf(s.Alpha)
}

func TestAContainerLosesOnlyItsOutgoingConnection(t *testing.T) {
	s := podmanCluster(t, false)
	far, err := s.Client.Listen(t.Context(), "tcp", "10.77.0.40:6000")
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	on(t, s.Alpha, "podman run -d --name db -p 6379:6379 -v data:/data"+redisInImage)
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--address", "10.77.0.62/24", "--reset-connections")
	client := tiedTree{t, fixture.Dial(t, s.Client, "10.77.0.62:6379")}
	client.says("REPLICAOF 10.77.0.40 6000", "+OK")
	accept := func() net.Conn {
		c, err := far.Accept()
		if err == nil {
			t.Cleanup(func() { c.Close() })
			_ = c.SetDeadline(time.Now().Add(hosttest.Patience))
			_, err = c.Read(make([]byte, 99)) // the replica's greeting
		}
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	defer time.AfterFunc(2*hosttest.Patience, func() { far.Close() }).Stop()
	client.says("CONFIG SET repl-timeout 3600", "+OK")
	peer := accept()
	s.Move(t, "db", "beta")
	isReset(t, peer)
	if from := accept().RemoteAddr().String(); !strings.HasPrefix(from, strings.Split(s.Beta.Options.Address, "/")[0]+":") {
		t.Errorf("it has connected again from %s", from)
	}
	client.says("PING", "+PONG")
}

func isReset(t *testing.T, c net.Conn) {
	t.Helper()
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("an idle peer is not told of the reset: %v", err)
	}
}
