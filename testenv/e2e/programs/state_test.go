package programs

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

var stateMoves = flag.Int("state-moves", 3, "how often SQLite's writers move, and a program whose threads end")

// writers are two processes with one connection each to a database in WAL mode. One of them is nearly always in a
// transaction. Each also has a database without WAL to itself, and ends if a new connection to it misses the lock of the
// old one. When the file "stop" exists, they say how many rows they have committed and how many there are.
const writers = `
import os, sqlite3, time
os.chdir("/srv/ledger")
connect = lambda: sqlite3.connect("db", timeout=600, isolation_level=None)
db = connect()
db.executescript("pragma journal_mode=wal; create table a (pad); create table b (pad)")
db.close()
table = "a" if os.fork() else "b"
db, n = connect(), 0
own = lambda: sqlite3.connect(table + ".db", timeout=0, isolation_level=None)
old = own()
old.execute("create table t (n)")
def locked():
    new = own()
    try:
        new.execute("begin immediate")
    except sqlite3.OperationalError as e:
        return e.sqlite_errorname == "SQLITE_BUSY"
    finally:
        new.close()
while not os.path.exists("stop"):
    old.execute("begin immediate")
    old.execute("insert into t values (?)", (n,))
    db.execute("begin immediate")
    db.execute(f"insert into {table} values (zeroblob(3000))")
    time.sleep(.3)
    db.execute("commit")
    assert locked()
    old.execute("commit")
    n += 1
    print("wrote", table, flush=True)
    time.sleep(.11)
db.close()
if table == "a":
    os.wait()
db = connect()
lost = n - db.execute(f"select count(*) from {table}").fetchone()[0]
print(f"table {table} lacks {lost} rows and is", db.execute("pragma integrity_check").fetchone()[0], flush=True)
`

// ledgerGoesOn returns when the writers have committed twice more.
func ledgerGoesOn(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	count := func() int { return strings.Count(output(t, s, "ledger"), "wrote") }
	before := count()
	hosttest.Eventually(t, "the writers go on", func() bool { return count() > before+1 })
}

func TestSQLiteKeepsItsLocksAndItsRows(t *testing.T) {
	s := newCluster(t)
	s.Do(t, "run", "ledger", "--host", "alpha", "--volume", "/srv/ledger:/srv/ledger", "--", "python3", "-c", writers)
	// Each connection has a read lock on byte 128 of the mapped file for as long as it is open.
	locked := func(on *cluster.Member) {
		t.Helper()
		if locks := hosttest.Run(t, on.Host, "cat", "/proc/locks"); strings.Count(locks+"\n", " 128 128\n") != 2 {
			t.Errorf("the writers lack locks on %s:\n%s", on.Name, locks)
		}
	}
	on, other := s.Alpha, s.Beta
	for range *stateMoves {
		ledgerGoesOn(t, s)
		s.Move(t, "ledger", other.Name, "--probation", "50ms")
		on, other = other, on
		locked(on)
	}
	s.Do(t, "protect", "ledger", "--every", "1h")
	s.Do(t, "stop", "ledger", "--signal", "KILL")
	s.AwaitState(t, "ledger", workload.Exited)
	s.Do(t, "recover", "ledger")
	locked(other)
	ledgerGoesOn(t, s)
	fixture.Check(t, os.WriteFile(other.Path("/srv/ledger/stop"), nil, 0o600))
	s.AwaitState(t, "ledger", workload.Exited)
	if said := tail(t, s, "ledger", 5); strings.Count(said, "lacks 0 rows and is ok") != 2 {
		t.Errorf("the writers say:\n%s", said)
	}
}

// runSundry starts that program, and returns when it has set up its state.
func runSundry(t *testing.T, s *fixture.Cluster, name, dir string, args ...string) {
	t.Helper()
	runUntilReady(t, s, name, append([]string{"--address", "10.77.0.60/24", "--volume", dir + ":" + dir, "--", "sundry", "-dir", dir}, args...)...)
}

// runUntilReady starts a workload on alpha, and returns when it has printed "ready".
func runUntilReady(t *testing.T, s *fixture.Cluster, name string, args ...string) {
	t.Helper()
	s.Do(t, append([]string{"run", name, "--host", "alpha"}, args...)...)
	t.Cleanup(func() { s.Ask(t, "rm", "--force", name) })
	hosttest.Eventually(t, "it is ready", func() bool {
		if s.Workload(t, name).Status.State == workload.Exited {
			t.Fatalf("it has exited: %+v", s.Ask(t, "logs", name))
		}
		return strings.Contains(output(t, s, name), "ready")
	})
}

// checksQueues has sundry compare its queues with what it has put there. dir is its directory, as the test reaches it.
func checksQueues(t *testing.T, s *fixture.Cluster, name, dir string) {
	t.Helper()
	_ = os.Remove(dir + "/result")
	fixture.Check(t, os.WriteFile(dir+"/check", nil, 0o600))
	var result []byte
	hosttest.Eventually(t, "it has checked its queues", func() bool {
		result, _ = os.ReadFile(dir + "/result")
		return len(result) > 0 || s.Workload(t, name).Status.State == workload.Exited
	})
	if string(result) != "right" {
		t.Fatalf("its queues are wrong: %s\n%+v", result, s.Ask(t, "logs", name))
	}
}

func TestAwkwardStates(t *testing.T) {
	s := newCluster(t, "sundry")
	t.Run("threads that end fail no move and no checkpoint", func(t *testing.T) {
		runSundry(t, s, "relay", "/disk/relay", "-only", "ending threads")
		for i := range *stateMoves {
			s.Move(t, "relay", s.Workers[(i+1)%2].Name, "--probation", "50ms", "--policy", "must-move", "--downtime", "20s")
			s.Do(t, "checkpoint", "relay", "--dir", fmt.Sprint("/var/tmp/relay-", i))
		}
	})
	t.Run("a terminal that is mounted moves twice", func(t *testing.T) {
		runSundry(t, s, "console", "/disk/console", "-only", "console")
		movesAlike(t, s, "console", s.Alpha, s.Beta)
		s.Move(t, "console", "alpha")
	})
	t.Run("a directory that is mounted on itself stays so", func(t *testing.T) {
		const binds = "mkdir /disk/binds/d; mount --bind /disk/binds/d /disk/binds/d; mount --bind -o ro /opt /opt; echo ready; exec sleep inf"
		runUntilReady(t, s, "binds", "--volume", "/disk/binds:/disk/binds", "--", "sh", "-ec", binds)
		for _, to := range []*cluster.Member{s.Beta, s.Alpha} {
			s.Move(t, "binds", to.Name, "--probation", "50ms")
			table := hosttest.Run(t, to.Host, "sh", "-c", "cat /proc/$(head -n 1 /sys/fs/cgroup/drover/binds/cgroup.procs)/mountinfo")
			if !strings.Contains(table, " /disk/binds/d rw") || !strings.Contains(table, " /opt ro") {
				t.Fatalf("on %s it has:\n%s", to.Name, table)
			}
		}
	})
	t.Run("a checkpoint ends no process that it lacks", func(t *testing.T) {
		runUntilReady(t, s, "joined", "--", "sh", "-c", "echo ready; exec sleep inf")
		hosttest.Run(t, s.Alpha.Host, "sh", "-c", "setsid sleep inf <&- >&- 2>&- & echo $! > /sys/fs/cgroup/drover/joined/cgroup.procs")
		fails(t, s, []string{"stay behind"}, "checkpoint", "joined", "--dir", "/var/tmp/joined", "--final-state", "dead")
		s.AwaitState(t, "joined", workload.Running)
	})
	t.Run("message queues and creators come along, and stay on the source", func(t *testing.T) {
		runSundry(t, s, "post", "/disk/post", "-only", "queues")
		checksQueues(t, s, "post", s.Alpha.Path("/disk/post"))
		fails(t, s, []string{"--accept ipc:SEM_UNDO"}, "protect", "post", "--every", "1h") // it has semaphores and threads
		s.Do(t, "update", "post", "--accept", "ipc:SEM_UNDO")
		s.Move(t, "post", "beta", "--probation", "50ms")
		s.Do(t, "protect", "post", "--every", "1h")
		checksQueues(t, s, "post", s.Beta.Path("/disk/post"))
		s.Do(t, "stop", "post", "--signal", "KILL")
		s.AwaitState(t, "post", workload.Exited)
		s.Do(t, "recover", "post")
		checksQueues(t, s, "post", s.Alpha.Path("/disk/post"))
	})
	t.Run("a unix listener whose queue is never empty moves", func(t *testing.T) {
		runSundry(t, s, "busy", "/disk/busy", "-only", "busy listener")
		answers := func() int { return strings.Count(output(t, s, "busy"), "answered") }
		for _, to := range []string{"beta", "alpha"} {
			s.Move(t, "busy", to, "--probation", "50ms", "--policy", "must-move", "--downtime", "20s", "--max-rounds", "1")
		}
		before := answers()
		hosttest.Eventually(t, "its clients get answers", func() bool { return answers() > before })
		if said := output(t, s, "busy"); strings.Contains(said, "sundry:") {
			t.Errorf("it says:\n%s", said)
		}
	})
	t.Run("the log of a failed dump is quoted, and stays until the workload is removed", func(t *testing.T) {
		runSundry(t, s, "packets", "/disk/packets", "-only", "packet pipe")
		a := s.Ask(t, "checkpoint", "packets", "--dir", "/var/tmp/packets")
		named := regexp.MustCompile(`packetized mode.* log is (\S+) on alpha`).FindStringSubmatch(a.Complaint)
		if named == nil {
			t.Fatalf("%+v", a)
		}
		if log, err := os.ReadFile(s.Alpha.Path(named[1])); !strings.Contains(string(log), "packetized mode") {
			t.Errorf("%s has %q: %v", named[1], log, err)
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(s.Beta.Path(named[1])), 0o700), os.WriteFile(s.Beta.Path(named[1]), nil, 0o600)); err != nil {
			t.Fatal(err) // as a failed restore leaves it
		}
		s.Do(t, "rm", "--force", "packets")
		for _, m := range s.Workers {
			if _, err := os.Stat(m.Path(named[1])); err == nil {
				t.Errorf("%s is left on %s", named[1], m.Name)
			}
		}
	})
	t.Run("images that no restore could use are not kept", func(t *testing.T) {
		runSundry(t, s, "fifo", "/disk/fifo", "-only", "packet FIFO")
		fails(t, s, []string{"packet mode"}, "checkpoint", "fifo", "--dir", "/var/tmp/fifo", "--final-state", "dead")
		s.AwaitState(t, "fifo", workload.Running)
	})
	t.Run("events that drover may have caused can be given up", func(t *testing.T) {
		runSundry(t, s, "nosy", "/disk/nosy", "-only", "watch for reads")
		s.Do(t, "update", "nosy", "--accept", "inotify:sundry")
		s.Move(t, "nosy", "beta")
	})
	t.Run("inotify events that are not read are not lost", func(t *testing.T) {
		runSundry(t, s, "deaf", "/disk/deaf", "-only", "unread event")
		finds(t, doctorRefuses(t, s, "deaf", "beta"), "NO-GO inotify alpha")
		fails(t, s, []string{"inotify events"}, "checkpoint", "deaf", "--dir", "/var/tmp/deaf", "--final-state", "dead")
		s.Do(t, "protect", "deaf", "--every", "1h") // a point without them is better than none
		s.AwaitState(t, "deaf", workload.Running)
	})
}
