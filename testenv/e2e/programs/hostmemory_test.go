package programs

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// systemV gives a Python program the calls for System V memory.
const systemV = `import ctypes, mmap, os, socket, sys, time
c = ctypes.CDLL(None)
c.shmat.restype = c.sem_open.restype = ctypes.c_void_p
def attach(id, size, flags=0):
    return (ctypes.c_char * size).from_address(c.shmat(id, None, flags))
def mapped(path, size):
    fd = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    os.ftruncate(fd, size)
    return mmap.mmap(fd, size)
`

// sharer counts the questions that it gets in each kind of shared memory, and answers with the counts as its child sees
// them by their names.
const sharer = systemV + `large, odd, idle = c.shmget(7001, 1 << 20, 0o1600), c.shmget(0, 100, 0o1600), c.shmget(7002, 4096, 0o1600)
counters = "/tmp/hsperfdata_daemon/%d" % os.getpid()
os.makedirs(os.path.dirname(counters), exist_ok=True)
own = [attach(large, 1 << 20), attach(odd, 4096), mapped("/dev/shm/ring", 1 << 20), mapped(counters, 4096)]
c.shmctl(odd, 0, None)
c.mprotect(ctypes.byref(own[0], 4096), 4096, mmap.PROT_READ)
log, semaphore = open("/dev/shm/log", "ab", buffering=0), ctypes.c_void_p(c.sem_open(b"/sharer", os.O_CREAT, 0o600, 0))
def seen():
    value = ctypes.c_int()
    c.sem_getvalue(ctypes.c_void_p(c.sem_open(b"/sharer", 0)), ctypes.byref(value))
    by_key = [attach(c.shmget(key, 0, 0), size, 0o10000)[-1][0] for key, size in ((7001, 1 << 20), (7002, 4096))]
    by_name = [open(path, "rb").read()[-1] for path in ("/dev/shm/ring", counters)]
    return by_key + by_name + [own[1][-1][0], os.path.getsize("/dev/shm/log"), value.value]
door, n = socket.create_server(("", 7071)), 0
while True:
    with door.accept()[0] as client:
        n += 1
        brief = attach(idle, 4096)
        for memory in own + [brief]:
            memory[-1:] = bytes([n])
        c.shmdt(brief)
        log.write(b"x")
        c.sem_post(semaphore)
        if os.fork() == 0:
            client.send(str(sorted(set(seen()))).encode())
            os._exit(0)
        os.wait()
`

const sharerUnit = `[Service]
ExecStart=/usr/bin/python3 /srv/sharer.py
User=daemon
ProtectSystem=full
ProtectKernelTunables=yes
SystemCallFilter=~@reboot
`

// othersMemory gives a host a segment, a semaphore set, a queue and a file that are another program's, though of the same user.
const othersMemory = `setpriv --reuid daemon python3 -c '` + systemV + `
attach(c.shmget(7100, 4096, 0o1600), 4096)[:8] = mapped("/dev/shm/theirs", 4096)[:8] = b"STRANGER"[::-1]
c.semget(7101, 1, 0o1600), c.msgget(7102, 0o1600)'`

// sharedMemory lists what a host has of all that.
func sharedMemory(t *testing.T, m *cluster.Member) string {
	t.Helper()
	return on(t, m, `awk 'FNR > 1 {print FILENAME, $1, $2}' /proc/sysvipc/*; find /dev/shm /tmp -mindepth 1 '(' -path '/dev/shm/*' -o -path '/tmp/hsperfdata_*/*' -o -name '.drover*' ')' | sort`)
}

func hasSharedMemory(t *testing.T, s *fixture.Cluster, m *cluster.Member, want string) {
	t.Helper()
	now := ""
	defer func() {
		if now != want {
			t.Logf("%s has\n%s\nand not\n%s", m.Name, now, want)
		}
	}()
	hosttest.Eventually(t, m.Name+" has the shared memory that it should", func() bool { now = sharedMemory(t, m); return now == want })
}

func TestSharedMemoryAmongTheHostsMovesAndNoOtherProgramsDoes(t *testing.T) {
	s := unitCluster(t)
	before := map[*cluster.Member]string{}
	for i, m := range s.Workers {
		for path, text := range map[string]string{"/srv/sharer.py": sharer, "/etc/systemd/system/sharer.service": sharerUnit} {
			fixture.Check(t, os.WriteFile(m.Path(path), []byte(text), 0o644))
		}
		on(t, m, fmt.Sprintf("systemctl daemon-reload; echo %d > /proc/sys/kernel/ns_last_pid; %s", 10000*(i+1), othersMemory))
		before[m] = sharedMemory(t, m)
	}
	on(t, s.Alpha, "systemctl start sharer")
	asked := 0
	const ask = "timeout 30 bash -c 'cat < /dev/tcp/127.0.0.1/7071'"
	answers := func(m *cluster.Member) {
		t.Helper()
		asked++
		if got, want := on(t, m, ask), fmt.Sprintf("[%d]", asked); got != want {
			t.Fatalf("on %s it counts %s, not %s", m.Name, got, want)
		}
	}
	soon(t, s.Alpha, "ss -Hltn sport = 7071 | grep -q .")
	answers(s.Alpha)
	s.Do(t, "adopt", "sharer", "--unit", "sharer", "--host", "alpha")
	s.LeaveClients(t, "sharer")
	all := sharedMemory(t, s.Alpha)

	for _, c := range [][2]string{{"attach(c.shmget(7001, 0, 0), 1)", "is also attached by"}, {`mapped("/dev/shm/ring", 1 << 20)`, "ring is also used by"}} {
		on(t, s.Alpha, "systemd-run -q -u nosy python3 -c '"+systemV+"kept = "+c[0]+"; open(\"/run/nosy\", \"w\"); time.sleep(600)'")
		soon(t, s.Alpha, "rm /run/nosy")
		s.Refuses(t, errs.Refused, []string{c[1]}, "migrate", "sharer", "--to", "beta")
		on(t, s.Alpha, "systemctl stop nosy")
	}
	on(t, s.Beta, "echo mine > /dev/shm/ring")
	s.Refuses(t, errs.Refused, []string{"the service has /dev/shm/ring, and so has this host"}, "migrate", "sharer", "--to", "beta")
	on(t, s.Beta, "grep mine /dev/shm/ring; rm /dev/shm/ring")

	finds(t, doctorRefuses(t, s, "sharer", "beta"), "NO-GO shm alpha", "--accept stays:/dev/shm/theirs")
	s.Do(t, "update", "sharer", "--accept", "stays:/dev/shm/theirs")
	s.Move(t, "sharer", "beta")
	answers(s.Beta)
	hasSharedMemory(t, s, s.Beta, all)
	hasSharedMemory(t, s, s.Alpha, before[s.Alpha])

	// A target whose copy dies gives everything up, and the source has it all still.
	failsProbation(t, s, "sharer", s.Alpha, func() { on(t, s.Alpha, "echo 1 > /sys/fs/cgroup/system.slice/sharer.service/cgroup.kill") })
	answers(s.Beta)
	hasSharedMemory(t, s, s.Alpha, before[s.Alpha])

	s.Do(t, "checkpoint", "sharer", "--dir", "/srv/saved", "--final-state", "dead")
	s.AwaitState(t, "sharer", workload.Exited)
	hasSharedMemory(t, s, s.Beta, before[s.Beta])
	on(t, s.Beta, "! grep -rl REGNARTS /srv/saved; ! find /srv/saved | grep -E 'ipcns-(sem|msg)|theirs'")
	s.Do(t, "restore", "sharer", "--host", "beta", "--dir", "/srv/saved")
	answers(s.Beta)

	s.Do(t, "protect", "sharer", "--every", "1h", "--command", fmt.Sprintf(`bash -c 'grep -Fx [%d] < /dev/tcp/127.0.0.1/7071'`, asked+1))
	newestPoint(t, s, "sharer")
	s.Do(t, "drill", "sharer")
	hasSharedMemory(t, s, s.Alpha, before[s.Alpha])

	// The id of one of its segments is taken on the host that recovers it.
	on(t, s.Alpha, "echo 1 > /proc/sys/kernel/shm_next_id; ipcmk -M 4096")
	finds(t, doctorAccepts(t, s, "sharer", "alpha"), "WARNING shm alpha", "segment 1 ", "IPC namespace")
	taken := on(t, s.Alpha, "cat /proc/sysvipc/shm")
	s.Do(t, "stop", "sharer")
	s.Do(t, "recover", "sharer")
	answers(s.Alpha)
	if now := on(t, s.Alpha, "cat /proc/sysvipc/shm"); now != taken {
		t.Errorf("alpha's own segments were\n%s\nand are\n%s", taken, now)
	}

	on(t, s.Alpha, "setpriv --reuid daemon sh -c 'echo kept > /dev/shm/closed'")
	s.Do(t, "update", "sharer", "--volume", "/dev/shm/closed")
	s.Move(t, "sharer", "beta")
	on(t, s.Beta, "grep kept /dev/shm/closed")
}

func TestDebiansPostgreSQLMovesUnchangedAndKeepsItsGuard(t *testing.T) {
	s := serviceCluster(t, `pg_conftool 17 main set listen_addresses '*'
		echo host replication postgres samenet trust >> /etc/postgresql/17/main/pg_hba.conf`)
	const data = "/var/lib/postgresql/17/main"
	sql := func(m *cluster.Member, statements string) string {
		t.Helper()
		return on(t, m, "runuser -u postgres -- /usr/lib/postgresql/17/bin/psql -XAtq -v ON_ERROR_STOP=1 -c "+workload.ShellWord(statements))
	}
	works := func(m *cluster.Member) {
		t.Helper()
		plan := sql(m, "set debug_parallel_query = on; explain analyze select sum(n) from t")
		if sum := sql(m, "select sum(n) from t, pg_stat_user_tables"); !strings.Contains(plan, "Workers Launched: 1") || sum != "5050" {
			t.Fatalf("on %s the sum is %s, by\n%s", m.Name, sum, plan)
		}
	}
	on(t, s.Alpha, "systemctl start "+lifeUnit)
	sql(s.Alpha, "create table t as select generate_series(1, 100) as n")
	s.Do(t, "adopt", "db", "--unit", lifeUnit, "--host", "alpha")
	s.LeaveClients(t, "db")
	for i, way := range [][2]*cluster.Member{{s.Alpha, s.Beta}, {s.Beta, s.Alpha}, {s.Alpha, s.Beta}} {
		had := strings.Split(sharedMemory(t, way[0]), "\n")
		s.Move(t, "db", way[1].Name, [][]string{nil, {"--fill", "held"}, {"--tracker", "hash"}}[i]...)
		hasSharedMemory(t, s, way[0], "")
		if has := strings.Split(sharedMemory(t, way[1]), "\n"); len(has) < 3 || !slices.Equal(has[1:], had[1:]) { // the segment has another key
			t.Errorf("it had %q, and has %q", had, has)
		}
		works(way[1])
	}

	// A second server finds the backends by their segment alone: by the id in the pid file, and without that by the key.
	second := "runuser -u postgres -- timeout 10 /usr/lib/postgresql/17/bin/postgres -D " + data + " -c config_file=/etc/postgresql/17/main/postgresql.conf -p 5439"
	for _, hide := range []string{"sed -i 1s/.*/4000000/", "rm"} {
		said := on(t, s.Beta, "cd "+data+"; cp -p postmaster.pid /run/kept; "+hide+" postmaster.pid; "+second+" 2>&1 || true; cp -p /run/kept postmaster.pid")
		if !strings.Contains(said, "pre-existing shared memory block") {
			t.Fatalf("after %s postmaster.pid a second server says: %s", hide, said)
		}
	}

	t.Log("a standby moves onto taken pids, connects again, and is back after a power cut")
	primary, _, _ := strings.Cut(s.Beta.Options.Address, "/")
	gamma := s.Workers[2]
	on(t, gamma, "rm -r "+data+"; runuser -u postgres -- /usr/lib/postgresql/17/bin/pg_basebackup -R -c fast -h "+primary+" -D "+data+`
		systemctl enable --now `+lifeUnit)
	follows := func(m *cluster.Member, value string) {
		t.Helper()
		sql(s.Beta, "comment on table t is '"+value+"'")
		soon(t, m, `runuser -u postgres -- /usr/lib/postgresql/17/bin/psql -XAtc "select obj_description('t'::regclass)" | grep -x `+value)
	}
	follows(gamma, "before")
	s.Do(t, "adopt", "standby", "--unit", lifeUnit, "--host", "gamma")
	s.LeaveClients(t, "standby")
	s.Refuses(t, errs.Refused, []string{primary + ":5432"}, "migrate", "standby", "--to", "alpha")
	others := takePids(t, s.Alpha, pidsOf(t, s, "standby"))
	s.Move(t, "standby", "alpha", "--reset-connections")
	follows(s.Alpha, "moved")
	others.areUntouched(t)
	powerOff(t, s.Alpha)
	powerOn(t, s.Alpha)
	follows(s.Alpha, "booted")

	sql(s.Beta, "alter system set work_mem = '5MB'")
	soon(t, s.Beta, "systemctl reload "+lifeUnit)
	hosttest.Eventually(t, "it has reloaded", func() bool { return sql(s.Beta, "show work_mem") == "5MB" })
	w := s.Workload(t, "db")
	on(t, s.Beta, "systemctl restart "+lifeUnit)
	awaitNext(t, s, w, workload.Restarted)
	works(s.Beta)
	on(t, s.Beta, "systemctl stop "+lifeUnit+"; ! grep 'not properly shut down' /var/log/postgresql/*.log")
	hasSharedMemory(t, s, s.Beta, "")
}
