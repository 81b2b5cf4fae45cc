package programs

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/redisload"
)

// postgres is the folder of PostgreSQL's programs in the hosts' file system.
const postgres = "/usr/lib/postgresql/17/bin/"

// TestProgramsMove moves real programs to beta and back while a client holds a connection to them, and uses them afterwards.
func TestProgramsMove(t *testing.T) {
	s := newCluster(t, "counter", "shm", "segments", "httpd", "dirtier")
	inTurn(t, s, []subtest{
		{"an nginx with its workers", nginxMoves},
		{"a postgres in the middle of a transaction", postgresMoves},
		{"a python with threads, a child and pipes", pythonMoves},
		{"node", nodeMoves},
		{"a Go server", goServerMoves},
		{"a pair that shares System V memory", func(t *testing.T, s *fixture.Cluster) { pairMoves(t, s, "sysv") }},
		{"System V objects of several kinds, of another user", systemVMoves},
		{"processes that write to System V memory and leave some", segmentsMove},
		{"a pair that shares anonymous memory", func(t *testing.T, s *fixture.Cluster) { pairMoves(t, s, "anonymous") }},
		{"a pair that shares a memory file", func(t *testing.T, s *fixture.Cluster) { pairMoves(t, s, "memfd") }},
		{"a tree of processes and threads", treeMoves},
		{"a program that reserves 8 TiB of address space", reserverMoves},
	})
}

// thereAndBack moves a workload to beta and back; works is called before, between and afterwards, with the number of moves so far.
// Then the workload is removed.
func thereAndBack(t *testing.T, s *fixture.Cluster, name string, works func(t *testing.T, moves int)) {
	t.Helper()
	works(t, 0)
	for i, to := range []string{"beta", "alpha"} {
		s.Move(t, name, to)
		if w := s.Workload(t, name); w.Owner != to || w.Status.State != "running" {
			t.Fatalf("after the move to %s it is %s on %s", to, w.Status.State, w.Owner)
		}
		works(t, i+1)
	}
	s.Do(t, "rm", "--force", name)
}

func redisMoves(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "cache", "--host", "alpha", "--address", "10.77.0.50/24", "--volume", "/srv/cache:/data", "--",
		"redis-server", "--dir", "/data", "--save", "", "--appendonly", "yes", "--bind", "0.0.0.0", "--protected-mode", "no")
	counter := redisload.Count(fixture.Dial(t, s.Client, "10.77.0.50:6379"), "n")
	thereAndBack(t, s, "cache", func(t *testing.T, moves int) {
		if _, err := counter.Next(t.Context()); err != nil {
			t.Fatalf("the connection broke: %v", err)
		}
		if moves == 2 {
			seen, err := counter.Stop() // before it is removed
			if err != nil || seen.Lost != 0 || seen.Repeated != 0 || seen.Requests == 0 {
				t.Errorf("the client saw %+v, %v", seen, err)
			}
		}
	})
}

// browser asks for pages over one connection that it keeps.
type browser struct {
	conn net.Conn
	r    *bufio.Reader
}

func browse(t *testing.T, s *fixture.Cluster, address string) *browser {
	t.Helper()
	conn := fixture.Dial(t, s.Client, address)
	return &browser{conn, bufio.NewReader(conn)}
}

func (b *browser) page(t *testing.T) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://server/", nil)
	if err == nil {
		err = req.Write(b.conn)
	}
	if err != nil {
		t.Fatal(err)
	}
	answer, err := http.ReadResponse(b.r, req)
	if err != nil {
		t.Fatalf("no answer over the old connection: %v", err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK { // one that closes afterwards is told by the next page over it
		t.Fatalf("%s %q, %v", answer.Status, body, err)
	}
	return strings.TrimSpace(string(body))
}

const nginxConf = `daemon off;
error_log error.log;
pid nginx.pid;
worker_processes 2;
events {}
http {
	access_log access.log;
	keepalive_timeout 600;
	client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; scgi_temp_path scgi; uwsgi_temp_path uwsgi;
	server { listen 10.77.0.51:80; location / { return 200 "worker $pid"; } }
}
`

func nginxMoves(t *testing.T, s *fixture.Cluster) {
	hosttest.Run(t, s.Alpha.Host, "mkdir", "-p", "/srv/web")
	put(t, s, "/srv/web/nginx.conf", nginxConf)
	defer hosttest.Run(t, s.Alpha.Host, "rm", "-r", "/srv/web")
	s.Do(t, "run", "web", "--host", "alpha", "--address", "10.77.0.51/24", "--volume", "/srv/web:/srv/web", "--", "nginx", "-p", "/srv/web", "-c", "nginx.conf")
	old := browse(t, s, "10.77.0.51:80")
	worker := old.page(t)
	thereAndBack(t, s, "web", func(t *testing.T, moves int) {
		if now := old.page(t); now != worker {
			t.Errorf("the old connection is now served by %s, it was %s", now, worker)
		}
		browse(t, s, "10.77.0.51:80").page(t)
		s.AwaitWorkload(t, "web", "an init, a master and two workers are known", func(w api.Workload) bool { return w.Status.Processes == 4 })
		if moves == 2 {
			hosttest.Run(t, s.Alpha.Host, "kill", "-HUP", strconv.Itoa(s.Workload(t, "web").Status.Pid))
			hosttest.Eventually(t, "new workers serve after a reload", func() bool { return browse(t, s, "10.77.0.51:80").page(t) != worker })
		}
	})
}

// put writes a file on alpha, readable for everybody.
func put(t *testing.T, s *fixture.Cluster, path, content string) {
	t.Helper()
	fixture.Check(t, os.WriteFile(s.Alpha.Path(path), []byte(content), 0o644))
}

func postgresMoves(t *testing.T, s *fixture.Cluster) {
	hosttest.Run(t, s.Alpha.Host, "install", "-d", "-o", "postgres", "-g", "postgres", "-m", "0700", "/srv/db")
	defer hosttest.Run(t, s.Alpha.Host, "rm", "-r", "/srv/db")
	hosttest.Run(t, s.Alpha.Host, "setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", postgres+"initdb", "-D", "/srv/db", "-A", "trust", "--no-sync", "--no-instructions")
	put(t, s, "/srv/db/pg_hba.conf", "host all all 10.77.0.0/24 trust\n")
	id := hosttest.Run(t, s.Alpha.Host, "sh", "-c", "echo $(id -u postgres):$(id -g postgres)")
	s.Do(t, "run", "db", "--host", "alpha", "--address", "10.77.0.52/24", "--user", id, "--volume", "/srv/db:/srv/db", "--",
		postgres+"postgres", "-D", "/srv/db", "-c", "listen_addresses=10.77.0.52", "-c", "unix_socket_directories=", "-c", "shared_buffers=16MB")
	fixture.Dial(t, s.Client, "10.77.0.52:5432").Close()
	sql := openSession(t, s)
	sql.say(t, "create table seen (n int); begin; insert into seen values (0);")
	thereAndBack(t, s, "db", func(t *testing.T, moves int) {
		n := moves + 1
		sql.say(t, fmt.Sprintf("insert into seen values (%d);", n))
		if got, want := sql.ask(t, "select count(*), sum(n) from seen;"), fmt.Sprintf("%d|%d", n+1, n*(n+1)/2); got != want {
			t.Errorf("the transaction sees %s, want %s", got, want)
		}
		other := openSession(t, s)
		if got := other.ask(t, "select count(*) from seen;"); got != "0" {
			t.Errorf("another session sees %s rows of the open transaction", got)
		}
		if moves == 2 {
			sql.say(t, "commit; checkpoint;")
			if got := other.ask(t, "select count(*) from seen;"); got != "4" {
				t.Errorf("after the commit another session sees %s rows, want 4", got)
			}
		}
	})
}

// session is a psql on the client's host, over one connection.
type session struct {
	in  io.Writer
	out *bufio.Reader
}

func openSession(t *testing.T, s *fixture.Cluster) *session {
	t.Helper()
	var q session
	hosttest.Eventually(t, "postgres takes connections", func() bool {
		cmd := s.Client.Command(t.Context(), postgres+"psql", "-h", "10.77.0.52", "-U", "postgres", "-X", "-A", "-t", "-q", "-v", "ON_ERROR_STOP=1")
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		cmd.Stderr = cmd.Stdout
		fixture.Check(t, cmd.Start())
		q = session{in, bufio.NewReader(out)}
		fmt.Fprintln(in, "select 'ready';")
		line, _ := q.out.ReadString('\n')
		if line == "ready\n" {
			t.Cleanup(func() { in.Close(); _ = cmd.Wait() }) // how it ends says nothing: its server may be gone
			return true
		}
		in.Close()
		_ = cmd.Wait()
		return false
	})
	return &q
}

// ask returns the one line that a query answers with.
func (q *session) ask(t *testing.T, query string) string {
	t.Helper()
	if _, err := fmt.Fprintln(q.in, query); err != nil {
		t.Fatalf("the session has ended: %v", err)
	}
	line, err := q.out.ReadString('\n')
	if err != nil {
		t.Fatalf("%s: the session has ended: %v", query, err)
	}
	return strings.TrimSpace(line)
}

// say returns when statements that answer nothing are done.
func (q *session) say(t *testing.T, statements string) {
	t.Helper()
	if got := q.ask(t, statements+" select 'done';"); got != "done" {
		t.Fatalf("%s: %s", statements, got)
	}
}

// pythonTree answers each line with its number, how far its threads have come, and what its child says to it through a pipe.
const pythonTree = `
import os, socket, threading, time
down, up = os.pipe(), os.pipe()
if os.fork() == 0:
    os.close(down[1]); os.close(up[0])
    asks, answers = os.fdopen(down[0]), os.fdopen(up[1], "w")
    for n, line in enumerate(asks, 1):
        print("child", n, line.strip(), file=answers, flush=True)
    os._exit(0)
os.close(down[0]); os.close(up[1])
asks, answers = os.fdopen(down[1], "w"), os.fdopen(up[0])
counts = [0] * 4
def count(i):
    while True:
        counts[i] += 1
        time.sleep(0.001)
for i in range(4):
    threading.Thread(target=count, args=(i,), daemon=True).start()
server = socket.create_server(("10.77.0.53", 5000))
def serve(conn):
    with conn, conn.makefile("rw") as f:
        for n, line in enumerate(f, 1):
            print(line.strip(), file=asks, flush=True)
            print(n, min(counts), answers.readline().strip(), file=f, flush=True)
while True:
    threading.Thread(target=serve, args=(server.accept()[0],), daemon=True).start()
`

func pythonMoves(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "tree", "--host", "alpha", "--address", "10.77.0.53/24", "--", "python3", "-c", pythonTree)
	conn := fixture.Dial(t, s.Client, "10.77.0.53:5000")
	answers := bufio.NewReader(conn)
	asked, before := 0, 0
	ask := func(t *testing.T) (counted int) {
		t.Helper()
		asked++
		if _, err := fmt.Fprintf(conn, "question-%d\n", asked); err != nil {
			t.Fatal(err)
		}
		line, err := answers.ReadString('\n')
		if err != nil {
			t.Fatalf("no answer: %v", err)
		}
		var n, inChild int
		var question string
		if _, err := fmt.Sscanf(line, "%d %d child %d %s", &n, &counted, &inChild, &question); err != nil || n != asked || inChild != asked || question != fmt.Sprintf("question-%d", asked) {
			t.Fatalf("question %d was answered %q (%v)", asked, line, err)
		}
		return counted
	}
	thereAndBack(t, s, "tree", func(t *testing.T, _ int) {
		hosttest.Eventually(t, "every thread goes on", func() bool { return ask(t) > before+20 })
		before = ask(t)
	})
}

const nodeServer = `let n = 0; setInterval(() => { n += 1000000 }, 1000);
require('http').createServer({keepAliveTimeout: 600000}, (q, a) => a.end(String(++n % 1000000))).listen(8080, '10.77.0.54')`

func nodeMoves(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "site", "--host", "alpha", "--address", "10.77.0.54/24", "--", "node", "-e", nodeServer)
	countsOn(t, s, "site", "10.77.0.54:8080")
}

// withMPTCP turns multipath TCP on in a command's own network, as Debian's kernels have it.
const withMPTCP = "echo 1 > /proc/sys/net/mptcp/enabled && "

func goServerMoves(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "api", "--host", "alpha", "--address", "10.77.0.55/24", "--", "sh", "-c", withMPTCP+"exec httpd -listen 10.77.0.55:8080")
	countsOn(t, s, "api", "10.77.0.55:8080")
}

// countsOn moves a web server that numbers its answers.
func countsOn(t *testing.T, s *fixture.Cluster, name, address string) {
	t.Helper()
	old, n := browse(t, s, address), 0
	thereAndBack(t, s, name, func(t *testing.T, _ int) {
		for _, b := range []*browser{old, browse(t, s, address), old} {
			n++
			if got := b.page(t); got != strconv.Itoa(n) {
				t.Errorf("answer %s, want %d", got, n)
			}
		}
	})
}

func pairMoves(t *testing.T, s *fixture.Cluster, kind string) {
	s.Do(t, "run", "pair", "--host", "alpha", "--", "shm", "-kind", kind, "-say", "100ms")
	var last int
	thereAndBack(t, s, "pair", func(t *testing.T, _ int) {
		r := saysMore(t, s, "pair", "rounds", last)
		if r["faults"] != 0 || r["pages"] != 256 {
			t.Errorf("the pair says %v", r)
		}
		last = r["rounds"]
	})
}

// systemVMoves has a segment that the target makes ahead, beside objects that CRIU makes.
func systemVMoves(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "objects", "--host", "alpha", "--", "setpriv", "--reuid", "65534", "--regid", "65533", "--clear-groups", "sh", "-c",
		"ipcmk -S 2 -p 660; ipcmk -Q; ipcmk -M 8192 -p 604; exec shm -kind sysv -key -77 -say 100ms")
	s.Do(t, "update", "objects", "--accept", "ipc:SEM_UNDO")
	last, first := 0, ""
	thereAndBack(t, s, "objects", func(t *testing.T, moves int) {
		r := saysMore(t, s, "objects", "rounds", last)
		has := s.Do(t, "exec", "objects", "--", "ipcs")
		if last = r["rounds"]; moves == 0 {
			first = has
		}
		if r["faults"] != 0 || has != first || strings.Count(has, "\n0x") != 4 {
			t.Errorf("it says %v, and has\n%s\nafter\n%s", r, has, first)
		}
	})
}

func segmentsMove(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "writers", "--host", "alpha", "--", "segments", "-say", "100ms")
	last := 0
	thereAndBack(t, s, "writers", func(t *testing.T, _ int) {
		r := saysMore(t, s, "writers", "rounds", last)
		if r["faults"] != 0 {
			t.Errorf("they say %v", r)
		}
		last = r["rounds"]
	})
}

func treeMoves(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "counters", "--host", "alpha", "--", "counter", "-processes", "7", "-threads", "4", "-say", "100ms")
	var last int
	thereAndBack(t, s, "counters", func(t *testing.T, _ int) {
		r := saysMore(t, s, "counters", "steps", last)
		if r["faults"] != 0 || r["processes"] != 7 || r["threads"] != 28 {
			t.Errorf("the tree says %v", r)
		}
		last = r["steps"]
	})
}

// reserverMoves moves what reserves address space as MariaDB does. It also goes through a checkpoint.
func reserverMoves(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "reserver", "--host", "alpha", "--", "dirtier", "-memory", "4M", "-reserve", "8192G", "-say", "100ms")
	var last int
	goesOn := func(t *testing.T, _ int) {
		r := saysMore(t, s, "reserver", "written", last)
		if r["faults"] != 0 {
			t.Errorf("it says %v", r)
		}
		last = r["written"]
	}
	goesOn(t, 0)
	s.Do(t, "checkpoint", "reserver", "--dir", "/var/tmp/reserver", "--final-state", "dead")
	defer hosttest.Run(t, s.Alpha.Host, "rm", "-r", "/var/tmp/reserver")
	s.Do(t, "restore", "reserver", "--dir", "/var/tmp/reserver", "--host", "alpha")
	thereAndBack(t, s, "reserver", goesOn)
}

// saysMore returns a victim's report as soon as the given figure has grown by a good deal.
func saysMore(t *testing.T, s *fixture.Cluster, name, figure string, than int) (report map[string]int) {
	t.Helper()
	hosttest.Eventually(t, name+" goes on", func() bool {
		var said map[string]any
		if json.Unmarshal([]byte(tail(t, s, name, 1)), &said) != nil {
			return false
		}
		report = map[string]int{}
		for k, v := range said {
			if f, ok := v.(float64); ok {
				report[k] = int(f)
			}
		}
		return report[figure] > than+100
	})
	return report
}

// doctorSaysHowToMend starts programs as people do and asks the doctor, who refuses them; as the doctor
// says, they move (TestProgramsMove).
func doctorSaysHowToMend(t *testing.T, s *fixture.Cluster) {
	const withTiedRing = `dup(syscall(425, 4, my $p = "\0" x 9 . "\x10" . "\0" x 110)); exec @ARGV` // IORING_SETUP_SINGLE_ISSUER
	for _, c := range []struct {
		name, address, mend string
		command             []string
		why                 string
	}{
		{"site", "10.77.0.54", "--io-uring", []string{"perl", "-MPOSIX", "-e", withTiedRing, "httpd", "-listen", "10.77.0.54:8080"}, "io_uring"},
	} {
		t.Run(c.why, func(t *testing.T) {
			s.Do(t, append([]string{"run", c.name, "--host", "alpha", "--io-uring", "--address", c.address + "/24", "--"}, c.command...)...)
			b := browse(t, s, c.address+":8080")
			b.page(t)
			a := s.Ask(t, "doctor", c.name, "--to", "beta")
			if !a.Is(errs.Refused) || !strings.Contains(a.Out, "NO-GO") || !strings.Contains(a.Out, c.why) || !strings.Contains(a.Out, c.mend) {
				t.Errorf("the doctor ended with %d and said:\n%s%s", a.Code, a.Out, a.Complaint)
			}
			s.Refuses(t, errs.Refused, []string{c.name, c.why}, "migrate", c.name, "--to", "beta")
			b.page(t)
			s.Do(t, "rm", "--force", c.name)
		})
	}
}
