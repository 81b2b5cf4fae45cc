package programs

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/engine/tasks"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// member answers each line at the port of its argument with its value as a Python expression.
const member = `import errno, hashlib, mmap, os, select, socket, struct, sys, threading, time
from socket import *
held, failures, rounds = {}, [], [0] * 4
def keep(name, value): held[name] = value
def listen(name, address, kind=SOCK_STREAM, family=AF_UNIX):
    held[name] = s = socket(family, kind)
    s.setsockopt(SOL_SOCKET, SO_REUSEADDR, 1), s.bind(address), s.listen(200)
def call(name, address, kind=SOCK_STREAM, family=AF_UNIX, own=None):
    held[name] = s = socket(family, kind)
    own and s.bind(own), s.connect(address)
def accept(name, listener): held[name] = held[listener].accept()[0]
def reads(name):
    try: return held[name].recv(1 << 20, MSG_DONTWAIT).decode() or "EOF"
    except OSError as e: return errno.errorcode[e.errno]
def state(name):
    s = held[name]
    options = [s.getsockopt(SOL_SOCKET, o, 16) for o in (SO_TYPE, SO_SNDBUF, SO_RCVTIMEO, SO_PASSCRED, 59)]
    return s.getsockname(), s.getpeername(), os.get_blocking(s.fileno()), options, struct.unpack("3i", s.getsockopt(SOL_SOCKET, SO_PEERCRED, 12))[1:]
def forever(work, *args):
    def loop():
        try:
            while "stop" not in held: work(*args)
        except Exception as e: failures.append(repr(e))
    threading.Thread(target=loop).start()
def fork(name):  # which sends on a connection of its parent when it is told to
    (hears, tell), (wait, done) = os.pipe(), os.pipe()
    held["fork", name] = lambda data: (os.write(tell, data), os.read(wait, 1))
    if os.fork() == 0:
        c.close()
        while True: held[name].send(os.read(hears, 99)), os.write(done, b"!")
def send(name, data): held.get(("fork", name), held[name].send)(data)
def note(path, n):
    with open(path, "a") as f: f.write("%d\n" % n)
def counted(path):
    lines = open(path).read().split()
    return len(lines) if lines == [str(n) for n in range(len(lines))] else -1
def answer():  # slowly, so that the backlog is never empty
    with held["busy"].accept()[0] as c:
        i, n = map(int, c.recv(99).split())
        time.sleep(0.01), note("/srv/site/uploads/served-%d" % i, n), c.sendall(b"%d" % n * 2000)
def request(i):
    with socket(AF_UNIX) as c:
        c.connect("/both/busy"), c.sendall(b"%d %d" % (i, rounds[i]))
        assert c.makefile("rb").read() == b"%d" % rounds[i] * 2000
    note("/both/asked-%d" % i, rounds[i])
    held["map"][8 * i:8 * i + 8] = struct.pack("q", rounds[i] + 1)
    rounds[i] += 1
door = create_server(("", int(sys.argv[1])))
while True:
    with door.accept()[0] as c:
        try: said = eval(c.makefile().readline())
        except Exception as e: said = repr(e)
        c.send(b"%s\n" % str(said).encode())
`

// memberAt is that program as a workload.
type memberAt struct {
	t    *testing.T
	s    *fixture.Cluster
	name string
	port int
}

func (m memberAt) host() *cluster.Member {
	m.t.Helper()
	return m.s.Member(m.t, m.s.Workload(m.t, m.name).Owner)
}

// askOn evaluates an expression in the program on a host.
func (m memberAt) askOn(host *cluster.Member, expression string) string {
	m.t.Helper()
	conn := fixture.Dial(m.t, host.Host, fmt.Sprint("127.0.0.1:", m.port))
	defer conn.Close()
	return tiedTree{m.t, conn}.ask(expression)
}

func (m memberAt) ask(expression string) string {
	m.t.Helper()
	return m.askOn(m.host(), expression)
}

func (m memberAt) says(expression, want string) {
	m.t.Helper()
	if got := m.ask(expression); got != want {
		m.t.Fatalf("in %s, %s is %s, not %s", m.name, expression, got, want)
	}
}

// does evaluates calls that must not fail.
func (m memberAt) does(calls string) {
	m.t.Helper()
	m.says("["+calls+"] and None", "None")
}

func TestASetKeepsWhatTiesItsMembers(t *testing.T) {
	if *setUnix {
		t.Run("a site", aSiteOnUnixSocketsMoves)
		t.Run("PostgreSQL", postgresMovesWithItsClient)
	}
	s := newClusterOf(t, cluster.Options{Workers: []string{"alpha", "beta", "gamma"}})
	for i, m := range s.Workers {
		fixture.Check(t, os.WriteFile(m.Path("/srv/member.py"), []byte(member), 0o644))
		on(t, m, fmt.Sprintf("echo %d > /proc/sys/kernel/ns_last_pid", 10000*(i+1)))
	}
	t.Run("unix connections and volumes", func(t *testing.T) { unixAndVolumesMove(t, s) })
	t.Run("an address", func(t *testing.T) { tiedByAddressMove(t, s) })
}

func unixAndVolumesMove(t *testing.T, s *fixture.Cluster) {
	server, client := memberAt{t, s, "server", 7071}, memberAt{t, s, "client", 7072}
	on(t, s.Alpha, "mkdir -p /srv/site/uploads; echo page > /srv/site/index; truncate -s 4096 /srv/site/uploads/map; chmod -R a+rwX /srv/site")
	on(t, s.Beta, "mkdir -p /srv/site/uploads /srv/both; echo own > /srv/site/uploads/betas; echo own > /srv/both/betas")
	const asItWas = `test "$(find /srv/site* /srv/both* -type f | sort | xargs)" = "/srv/both/betas /srv/site/uploads/betas" && ! test -e /var/lib/drover/*/departures.json`
	s.Do(t, "run", "client", "--host", "alpha", "--user", "33", "--volume", "/srv/both:/both", "--volume", "/srv/site/uploads:/uploads", "--", "python3", "/srv/member.py", "7072")
	s.Do(t, "run", "server", "--host", "alpha", "--volume", "/srv/both:/both", "--volume", "/srv/site:/srv/site", "--", "python3", "/srv/member.py", "7071")
	s.LeaveClients(t, "client", "server")
	server.does(`os.umask(0), listen("path", "/both/socket"), listen("busy", "/both/busy"), listen("abstract", "\0a\0b"), listen("packets", "\0packets", SOCK_SEQPACKET)`)
	client.does(`[call(i, "/both/socket") for i in range(100)], call("half", "\0a\0b", own="\0mine"), call("packet", "\0packets", SOCK_SEQPACKET)`)
	server.does(`[accept(i, "path") for i in range(100)], accept("half", "abstract"), accept("packet", "packets"), held[3].setsockopt(SOL_SOCKET, SO_PASSCRED, 1)`)
	client.does(`held[1].setblocking(False), held[2].setsockopt(SOL_SOCKET, SO_RCVTIMEO, struct.pack("2q", 7, 0)), held[2].setsockopt(SOL_SOCKET, SO_SNDBUF, 9000)`)
	client.does(`keep("poll", select.epoll()), held["poll"].register(held[4], select.EPOLLIN), keep("map", mmap.mmap(os.open("/uploads/map", os.O_RDWR), 0))`)
	server.does(fmt.Sprintf(`[fork(4 + i) for i in range(%d)]`, tasks.Least))
	const states = `[state(name) for name in (0, 1, 2, 3, "half", "packet")]`
	was := map[memberAt]string{server: server.ask(states), client: client.ask(states)}
	if !strings.Contains(was[server], "(33, 33)") {
		t.Fatalf("the server's sockets are %s", was[server])
	}
	client.does(`held["half"].send(b"last"), held["half"].shutdown(SHUT_WR)`)
	fill := func() {
		client.does(`[held[i].send(b"up %d" % i) for i in range(4, 100)], held[0].send(b"x" * 150000), held["packet"].send(b"1"), held["packet"].send(b"22")`)
		server.does(`[send(i, b"down %d" % i) for i in range(4, 100)], held["half"].send(b"still")`)
	}
	intact := func(host *cluster.Member) {
		t.Helper()
		if server.host() != host || client.host() != host {
			t.Fatalf("the server is on %s and the client on %s, not on %s", server.host().Name, client.host().Name, host.Name)
		}
		for m, want := range was {
			m.says(states, want)
		}
		client.says(`len(held["poll"].poll(0)), all(reads(i) == "down %d" % i for i in range(4, 100)), reads("half"), reads("half")`, "(1, True, 'still', 'EAGAIN')")
		server.says(`all(reads(i) == "up %d" % i for i in range(4, 100)), len(reads(0)), reads("packet"), reads("packet")`, "(True, 150000, '1', '22')")
		before := client.ask("min(rounds)")
		hosttest.Eventually(t, "the requests go on", func() bool { return client.askOn(host, "failures != [] or min(rounds) > "+before) == "True" })
		client.says("failures", "[]")
		server.says("failures", "[]")
		fill()
	}
	fill()

	s.Refuses(t, errs.Refused, []string{"talk over a unix socket", "have a volume in common"}, "migrate", "server", "--to", "beta")
	s.Refuses(t, errs.Refused, []string{"also has a volume of service server"}, "migrate", "client", "--to", "beta", "--alone", "--reset-connections")
	server.does(`os.mkfifo("/both/fifo"), keep("fifo", open("/both/fifo", "rb+", 0))`)
	client.does(`keep("fifo", open("/both/fifo", "rb+", 0))`)
	s.Refuses(t, errs.Refused, []string{"the FIFO /both/fifo"}, "migrate", "server", "--to", "beta", "--with", "client")
	client.does(`held["fifo"].close()`)
	server.does(`held["fifo"].close(), forever(answer)`)
	client.does(`[forever(request, i) for i in range(4)]`)

	// A descriptor in flight cannot be kept.
	client.does(`send_fds(held[1], [b"!"], [door.fileno()])`)
	if m, err := s.Migrate(t.Context(), nil, "server", "beta", "--with", "client"); m.Phase != migration.RolledBack || !strings.Contains(m.Reason, "a descriptor is on its way") {
		t.Fatalf("with a descriptor in flight the move has ended as %s: %s (%v)", m.Phase, m.Reason, err)
	}
	server.says(`[os.close(fd) for fd in recv_fds(held[1], 9, 9)[1]]`, "[None]")
	intact(s.Alpha)
	soon(t, s.Beta, asItWas)

	for range 1 + *setMoves/2 {
		m := s.Move(t, "server", "beta", "--reset-connections")
		t.Log("blackout", m.Blackout)
		if cloned, _ := strconv.Atoi(clonedOn(t, s.Beta, "server")); m.Progress.CarriedProcesses != tasks.Least || cloned < tasks.Least {
			t.Errorf("%d forks were hidden and %d tasks cloned; CRIU has dumped the others: %s", m.Progress.CarriedProcesses, cloned, m.Progress.CRIUReason)
		}
		awaitSettled(t, s, "client")
		intact(s.Beta)
		soon(t, s.Alpha, "! test -e /srv/both && test ! -e /srv/site -a -s /srv/site.drover-moved/index") // drover has made only the first
		t.Log("blackout", s.Move(t, "client", "alpha").Blackout)
		awaitSettled(t, s, "server")
		intact(s.Alpha)
		soon(t, s.Beta, asItWas)
	}

	client.does(`keep("stop", 1)`)
	hosttest.Eventually(t, "the requests have ended", func() bool { return client.askOn(s.Alpha, "threading.active_count()") == "1" })
	rounds := client.ask("rounds")
	server.says(`[counted("/both/asked-%d" % i) for i in range(4)]`, rounds)
	server.says(`list(struct.unpack("4q", open("/srv/site/uploads/map", "rb").read(32)))`, rounds)
	client.says(`[counted("/uploads/served-%d" % i) for i in range(4)]`, rounds)
	server.says(`reads("half"), reads("half"), open("/srv/site/index").read(4)`, "('last', 'EOF', 'page')")
	client.does(`held[2].close()`)
	server.says(`reads(2)`, "EOF") // nobody else has that end
	s.Do(t, "rm", "--force", "client")
	s.Do(t, "rm", "--force", "server")
}

// awaitSettled waits until a member's own migration has ended too.
func awaitSettled(t *testing.T, s *fixture.Cluster, name string) {
	t.Helper()
	s.AwaitWorkload(t, name, name+" does not move", func(w api.Workload) bool { return w.Migration == "" })
}

func tiedByAddressMove(t *testing.T, s *fixture.Cluster) {
	front, back := memberAt{t, s, "front", 7073}, memberAt{t, s, "back", 7074}
	for m, args := range map[memberAt][]string{front: {"--address", "10.77.0.64/24"}, back: nil} {
		pid := on(t, s.Alpha, fmt.Sprintf("cd /; setsid python3 /srv/member.py %d <>/dev/null >&0 2>&0 & echo $!", m.port))
		m.askOn(s.Alpha, "0")
		s.Do(t, append([]string{"adopt", m.name, "--pid", pid, "--host", "alpha"}, args...)...)
	}
	far, err := s.Client.Listen(t.Context(), "tcp", "10.77.0.40:5432")
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	back.does(`listen("door", ("10.77.0.64", 8000), family=AF_INET)`)
	outside := fixture.Dial(t, s.Client, "10.77.0.64:8000")
	back.does(`accept("outside", "door")`)
	s.Refuses(t, errs.Refused, []string{"back uses 10.77.0.64, the address of front"}, "migrate", "front", "--to", "beta")

	back.does(`listen("local", ("127.0.0.1", 8001), family=AF_INET), listen("unix", "\0back")`)
	front.does(`call("address", ("10.77.0.64", 8000), family=AF_INET, own=("10.77.0.64", 0)), call("loopback", ("127.0.0.1", 8001), family=AF_INET), call("socket", "\0back")`)
	back.does(`accept("address", "door"), accept("loopback", "local"), accept("socket", "unix"), call("far", ("10.77.0.40", 5432), family=AF_INET)`)
	peer, err := far.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	talk := func(host *cluster.Member) {
		t.Helper()
		awaitSettled(t, s, "front")
		awaitSettled(t, s, "back")
		if front.host() != host || back.host() != host {
			t.Fatalf("front is on %s and back on %s, not on %s", front.host().Name, back.host().Name, host.Name)
		}
		fmt.Fprint(outside, "outside")
		front.does(`[held[name].send(name.encode()) for name in ("address", "loopback", "socket")]`)
		back.says(`all(held[name].recv(99) == name.encode() for name in ("address", "loopback", "socket", "outside"))`, "True")
	}

	s.LeaveClients(t, "back")
	// Only the connection that leaves the set is reset, and both trees get a pid namespace.
	s.Refuses(t, errs.Refused, []string{"to 10.77.0.40:5432"}, "migrate", "front", "--to", "beta", "--with", "back")
	others := takePids(t, s.Beta, append(pidsOf(t, s, "front"), pidsOf(t, s, "back")...))
	s.Move(t, "front", "beta", "--with", "back", "--reset-connections")
	talk(s.Beta)
	isReset(t, peer)
	back.says(`reads("far"), held["far"].close()`, "('ECONNRESET', None)")
	others.areUntouched(t)

	s.Do(t, "maintain", "beta", "--do", "! pgrep -f '^python3 /srv/member.py'", "--no-reboot", "--return", "--leave-clients", "--probation", "500ms")
	talk(s.Beta)

	// The members are recovered on one host, although their points are on two.
	front.does(`held["socket"].close()`)
	back.does(`held["socket"].close()`)
	s.Do(t, "protect", "front", "--alone", "--every", "1h", "--to", "alpha")
	s.Do(t, "protect", "back", "--alone", "--every", "1h", "--to", "gamma") // its trial there has front's address without front
	newestPoint(t, s, "front")
	newestPoint(t, s, "back")
	powerOff(t, s.Beta)
	s.AwaitSilent(t, "beta")
	s.Do(t, "recover", "--host", "beta", "--off", "beta", "--reason", "a test")
	if a, b := s.Workload(t, "front"), s.Workload(t, "back"); a.Owner != b.Owner || a.Owner == "beta" || a.Labels[api.SetLabel] == "" {
		t.Fatalf("front is recovered on %s with the labels %v, and back on %s", a.Owner, a.Labels, b.Owner)
	}
	fixture.Dial(t, s.Client, "10.77.0.64:8000")
	back.does(`accept("again", "door")`)
}

func TestTheFormerHostOfASetWithAVolumeInCommonKeepsItsPoints(t *testing.T) {
	s := newCluster(t)
	members := []string{"one", "two"}
	for _, name := range members {
		s.Do(t, "run", name, "--host", "alpha", "--volume", "/srv/both:/srv/both", "--", "sleep", "100000")
	}
	s.Do(t, "label", "service", "one", "two", api.SetLabel+"=both")
	s.Do(t, "protect", "both", "--every", "1s")
	for _, hosts := range [][2]*cluster.Member{{s.Alpha, s.Beta}, {s.Beta, s.Alpha}} {
		from, to := hosts[0], hosts[1]
		on(t, from, "echo "+from.Name+" > /srv/both/file")
		for _, name := range members {
			awaitPoint(t, s, name)
		}
		powerOff(t, from)
		s.Do(t, "recover", "one", "--off", from.Name, "--reason", "a test has switched it off")
		on(t, to, "grep "+from.Name+" /srv/both/file")
		powerOn(t, from) // it still lists both members, with their volume
	}
}

func TestASetWithAVolumeInCommonReturnsAfterAFailover(t *testing.T) {
	s := newCluster(t)
	members := []string{"one", "two"}
	for _, name := range members {
		s.Do(t, "run", name, "--host", "alpha", "--volume", "/srv/both:/srv/both", "--", "sleep", "100000")
	}
	s.Do(t, "label", "service", "one", "two", api.SetLabel+"=both")
	for _, mode := range []string{"live", "cold"} {
		s.Do(t, "protect", "both", "--every", "1h", "--to", "beta")
		for _, name := range members {
			newestPoint(t, s, name)
		}
		on(t, s.Alpha, "echo unsaved in "+mode+" > /srv/both/late; sync")
		powerOff(t, s.Alpha)
		s.Do(t, "recover", "one", "--off", "alpha", "--reason", "a test has switched it off")
		s.Do(t, "unprotect", "set/both")
		on(t, s.Beta, "echo "+mode+" > /srv/both/file")
		powerOn(t, s.Alpha)
		s.AwaitUp(t, "alpha")
		if mode == "live" {
			s.Do(t, "run", "stranger", "--host", "alpha", "--volume", "/srv/both:/srv/both", "--", "sleep", "100000")
			s.Do(t, "stop", "stranger")
			s.Refuses(t, errs.Refused, []string{"one, two: the directory of volume /srv/both also has a volume of service stranger"}, "migrate", "both", "--to", "alpha")
			s.Do(t, "rm", "stranger")
		}
		s.Move(t, "both", "alpha", "--mode", mode)
		awaitSettled(t, s, "two")
		on(t, s.Alpha, "grep "+mode+" /srv/both/file && ! grep 'in "+mode+"' /srv/both/late && grep -r 'unsaved in "+mode+"' /srv")
	}

	t.Log("copies that still have their memory are ended by the move, and not by the doctor")
	s.Do(t, "protect", "both", "--every", "1h", "--to", "beta")
	for _, name := range members {
		newestPoint(t, s, name)
	}
	fixture.Check(t, s.Alpha.Link().Cut())
	s.AwaitSilent(t, "alpha")
	s.Do(t, "recover", "one", "--off", "alpha", "--reason", "a test has cut it off")
	fixture.Check(t, s.Alpha.Link().Heal())
	for _, name := range members {
		s.AwaitWorkload(t, name, "its old copy is stopped", func(w api.Workload) bool { return fixture.HasReason(w.Reasons, reason.CopyLeft) })
	}
	soon(t, s.Alpha, "cd /srv/both.drover-moved*/ && test ! -e /srv/both && echo written while cut off >late")
	if said := s.Do(t, "doctor", "both", "--to", "alpha"); strings.Count(said, "a recovery has left stopped here of") != 1 {
		t.Errorf("the doctor says:\n%s", said)
	}
	on(t, s.Alpha, "pgrep -x sleep")
	s.Move(t, "both", "alpha")
	on(t, s.Alpha, "! grep 'cut off' /srv/both/late && grep -r 'written while cut off' /srv")
}

func TestUnitsAreDrainedBackToAHostThatWasCutOff(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, "systemctl start redis-server nginx && redis-cli set kept 1")
	for _, unit := range []string{"redis-server", "nginx"} {
		s.Do(t, "adopt", unit, "--unit", unit, "--host", "alpha")
	}
	s.Do(t, "label", "service", "redis-server", "nginx", api.SetLabel+"=site", "drover/leave-clients=yes")
	s.Do(t, "protect", "site", "--every", "1h", "--to", "beta")
	fixture.Check(t, s.Alpha.Link().Cut())
	s.AwaitSilent(t, "alpha")
	s.Do(t, "recover", "site", "--off", "alpha", "--reason", "a test has cut it off")
	on(t, s.Beta, "redis-cli incr kept")
	fixture.Check(t, s.Alpha.Link().Heal())
	for _, name := range []string{"redis-server", "nginx"} {
		s.AwaitWorkload(t, name, "its old copy is stopped", func(w api.Workload) bool { return fixture.HasReason(w.Reasons, reason.CopyLeft) })
	}
	s.Do(t, "drain", "beta", "--to", "alpha", "--dry-run")
	s.Do(t, "drain", "beta", "--to", "alpha")
	if got := on(t, s.Alpha, "redis-cli get kept"); got != "2" {
		t.Errorf("redis has %q", got)
	}
	soon(t, s.Alpha, "systemctl is-active redis-server && systemctl is-active nginx")
	s.AwaitNoProblem(t, reason.CopyLeft, "redis-server")
}
