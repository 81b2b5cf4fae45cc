package programs

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// tight is a service with threads and a child, which answers each line with what it may do. It counts the answers in its
// private /tmp.
const tight = `import ctypes, mmap, os, socket, threading, time
def may(f):
    try:
        f()
        return "yes"
    except OSError:
        return "no"
def keyring():
    about = ctypes.create_string_buffer(99)
    ctypes.CDLL(None).syscall(250, 6, -3, about, 99) # KEYCTL_DESCRIBE of the session's
    return about.value.decode().split(";")[-1]
def confined():
    return "wx=%s srv=%s %s" % (may(lambda: mmap.mmap(-1, 4096, prot=7)), may(lambda: open("/srv/open/made", "w")), keyring())
asks, answers = socket.socketpair()
if os.fork() == 0:
    while asks.recv(1):
        asks.send(confined().encode())
def tell(what):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as s:
        s.sendto(what, os.environ["NOTIFY_SOCKET"])
def serve(c):
    for _ in c.makefile():
        count.write(b"x")
        with open("/var/tmp/closed", "a") as closed:
            closed.write("x")
        answers.send(b"?")
        print("asked", flush=True)
        c.send(("%s; %s; %d %d\n" % (confined(), answers.recv(99).decode(), os.path.getsize("/tmp/count"), os.path.getsize("/var/tmp/closed"))).encode())
def accept(door):
    while True:
        threading.Thread(target=serve, args=(door.accept()[0],)).start()
count = open("/tmp/count", "ab", buffering=0)
threading.Thread(target=accept, args=(socket.create_server(("", 7070)),)).start()
tell(b"READY=1")
while True:
    tell(b"WATCHDOG=1\nSTATUS=%d" % os.path.getsize("/tmp/count"))
    time.sleep(0.5)
`

const tightUnit = `[Service]
Type=notify
ExecStart=/usr/bin/python3 /srv/tight.py
User=daemon
SupplementaryGroups=adm
Restart=always
WatchdogSec=20
RuntimeDirectory=tight
StandardOutput=append:/srv/out/tight
StandardError=journal
PrivateTmp=yes
PrivateDevices=yes
PrivateUsers=yes
ProtectSystem=strict
ProtectHome=yes
ProtectProc=invisible
ProtectHostname=yes
ProtectKernelTunables=yes
ProtectControlGroups=yes
NoExecPaths=/
ExecPaths=/usr/bin/python3 /usr/lib
MemoryDenyWriteExecute=yes
NoNewPrivileges=yes
CapabilityBoundingSet=
SystemCallFilter=@system-service
RestrictAddressFamilies=AF_UNIX AF_INET
`

// confinement prints what the kernel tells of how a unit's main process and its threads are confined, in a form that is
// the same on all hosts. It fails if another process of the unit has other namespaces.
const confinement = `pid=$(systemctl show $1 -P MainPID)
mnt=$(grep -q ' /run/systemd/incoming ' /proc/$pid/mountinfo && echo mnt || true) # else it has the host's, or a copy
for ns in $mnt user uts ipc net; do
	own=$(readlink /proc/$pid/ns/$ns)
	test $own = $(readlink /proc/1/ns/$ns) || echo own $ns
	for other in $(cat /sys/fs/cgroup$(systemctl show $1 -P ControlGroup)/cgroup.threads); do
		theirs=$(readlink /proc/$other/ns/$ns) || continue
		test $theirs = $own
	done
done
test -z "$mnt" || awk '$4 $5 !~ /drover/ {top[$5] = $6} END {for (at in top) print "mount", at, top[at]}' /proc/$pid/mountinfo
grep -H . /proc/$pid/uid_map /proc/$pid/gid_map /proc/$pid/setgroups | cut -d / -f 4-
grep -shE '^(Umask|Uid|Gid|Groups|Cap|NoNewPrivs|Seccomp)' /proc/$pid/task/*/status || test $? = 2`

func confinementOf(t *testing.T, m *cluster.Member, unit string) []string {
	t.Helper()
	lines := strings.Split(hosttest.Run(t, m.Host, "sh", "-ec", confinement, "sh", unit), "\n")
	return slices.Compact(slices.Sorted(slices.Values(lines)))
}

// isConfinedAs compares a unit's confinement with an earlier one.
func isConfinedAs(t *testing.T, m *cluster.Member, unit string, was []string) {
	t.Helper()
	now := confinementOf(t, m, unit)
	only := func(these, others []string) []string {
		return slices.DeleteFunc(slices.Clone(these), func(line string) bool { return slices.Contains(others, line) })
	}
	if !slices.Equal(now, was) {
		t.Fatalf("on %s, %s has lost %q and gained %q", m.Name, unit, only(was, now), only(now, was))
	}
}

// hardened is a cluster with that service.
type hardened struct {
	*fixture.Cluster
	t     *testing.T
	conn  net.Conn
	asked int
	was   []string // its confinement
}

const tightAddress = "10.77.0.60"

func newHardened(t *testing.T, settings string) *hardened {
	h := &hardened{Cluster: unitCluster(t), t: t}
	for i, m := range h.Workers {
		for path, text := range map[string]string{"/srv/tight.py": tight, "/etc/systemd/system/tight.service": tightUnit + settings} {
			fixture.Check(t, os.WriteFile(m.Path(path), []byte(text), 0o644))
		}
		on(t, m, fmt.Sprintf("mkdir -m 777 /srv/open /srv/out; systemctl daemon-reload; echo %d > /proc/sys/kernel/ns_last_pid", 10000*(i+1)))
	}
	on(t, h.Alpha, "systemctl start tight")
	h.Do(t, "adopt", "tight", "--unit", "tight", "--host", "alpha", "--address", tightAddress+"/24", "--volume", "/srv/out")
	h.conn = fixture.Dial(t, h.Client, tightAddress+":7070")
	h.answers()
	h.was = confinementOf(t, h.Alpha, "tight")
	return h
}

// answers fails unless the service is still confined, and has its private files.
func (h *hardened) answers() {
	h.t.Helper()
	h.asked++
	_ = h.conn.SetDeadline(time.Now().Add(hosttest.Patience))
	fmt.Fprintln(h.conn)
	got, err := bufio.NewReader(h.conn).ReadString('\n')
	if want := fmt.Sprintf("wx=no srv=no _ses; wx=no srv=no _ses; %d %[1]d\n", h.asked); got != want {
		h.t.Fatalf("it says %q, not %q: %v", got, want, err)
	}
}

// runsOn waits until a host's systemd has the tree and nothing else of the arrival, and compares its confinement.
func (h *hardened) runsOn(m *cluster.Member) {
	h.t.Helper()
	pid := h.Workload(h.t, "tight").Status.Pid
	want := fmt.Sprintf("MainPID=%d Type=notify WatchdogUSec=20s SubState=running", pid)
	hosttest.Eventually(h.t, m.Name+"'s systemd has "+want, func() bool {
		now := strings.Fields(on(h.t, m, "systemctl show tight -p MainPID,Type,WatchdogUSec,SubState,DropInPaths"))
		for word := range strings.FieldsSeq(want) {
			if !strings.Contains(" "+strings.Join(now, " ")+" ", " "+word+" ") {
				return false
			}
		}
		return !strings.Contains(strings.Join(now, " "), "zz-drover.conf")
	})
	h.hasNoSeat(m)
	h.answers()
	isConfinedAs(h.t, m, "tight", h.was)
	soon(h.t, m, fmt.Sprintf("test $(systemctl show tight -P StatusText) = %d", h.asked))
	if lines := on(h.t, m, "wc -l < /srv/out/tight"); lines != fmt.Sprint(h.asked) {
		h.t.Errorf("its output has %s lines for %d answers", lines, h.asked)
	}
}

const seatOfTight = "pgrep -f '^/proc/self/fd/0 .* tight.service' || true"

func (h *hardened) hasNoSeat(m *cluster.Member) {
	h.t.Helper()
	hosttest.Eventually(h.t, m.Name+" has no seat", func() bool {
		return on(h.t, m, seatOfTight+"; find /run/systemd/system -name '*drover-seat*'") == ""
	})
}

// killsTracer kills the first injector that traces a process of the tree while CRIU rebuilds it.
const killsTracer = `import glob, os, time
while True:
    time.sleep(0.0005)
    for path in glob.glob("/sys/fs/cgroup/system.slice/tight.service/cgroup.procs"):
        try:
            pids = open(path).read().split()
            tracer = len(pids) > 1 and int(open("/proc/%s/status" % pids[-1]).read().split("TracerPid:")[1].split()[0])
            if tracer and "inject" in open("/proc/%d/cmdline" % tracer).read():
                os.kill(tracer, 9)
                os._exit(0)
        except OSError:
            pass`

// staysOnBeta moves the service to alpha, which must be rolled back and leave nothing there.
func (h *hardened) staysOnBeta(without string, at func(api.Migration)) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), hosttest.Patience)
	defer cancel()
	if back, _ := h.Migrate(ctx, at, "tight", "alpha", "--probation", "30s"); back.Phase != migration.RolledBack {
		h.t.Fatalf("without %s the move has ended as %s: %s\n%s", without, back.Phase, back.Reason, h.Ask(h.t, "explain", "tight").Out)
	}
	h.hasNoSeat(h.Alpha)
	hasNoInit(h.t, h.Alpha)
	soon(h.t, h.Alpha, "! pgrep -f '^/usr/bin/python3 /srv/tight.py'")
	h.conn = fixture.Dial(h.t, h.Client, tightAddress+":7070")
	h.runsOn(h.Beta)
}

func TestAHardenedServiceMovesAndIsConfinedAsBefore(t *testing.T) {
	h := newHardened(t, "")
	const looser = "/etc/systemd/system/tight.service.d/loose.conf"
	on(t, h.Beta, "mkdir -p $(dirname "+looser+"); printf '[Service]\\nProtectHome=no\\n' > "+looser+"; systemctl daemon-reload")
	h.Refuses(t, errs.Refused, []string{"ProtectHome=yes only on alpha"}, "migrate", "tight", "--to", "beta")
	on(t, h.Beta, "rm "+looser+"; systemctl daemon-reload")

	const command = "/usr/bin/python3 /srv/tight.py"
	upgrade(t, h.Beta, "v2", upgraded+" /usr/bin/python3.*[0-9]")
	others := takePids(t, h.Beta, pidsOf(t, h.Cluster, "tight"))
	h.Move(t, "tight", "beta")
	h.runsOn(h.Beta)
	if lent := on(t, h.Beta, "grep -c 'libc.so.6 (deleted)' /proc/$(pgrep -oxf '"+command+"')/maps; find /var/lib/drover -name '*libc.so.6'"); len(lent) != 1 {
		t.Errorf("its own C library is mapped so often, and lies at: %s", lent)
	}

	t.Log("the death of whatever holds the target's copy ends that, and the source goes on")
	here := takePids(t, h.Alpha, pidsOf(t, h.Cluster, "tight"))
	for _, victim := range []string{seatOfTight, "pgrep -f '^drover keeper init'"} {
		h.staysOnBeta(victim, func(m api.Migration) {
			if m.Phase == migration.Released {
				on(t, h.Alpha, "for pid in $("+victim+"); do kill -9 $pid; done")
			}
		})
	}
	fixture.Check(t, os.WriteFile(h.Alpha.Path("/srv/killer.py"), []byte(killsTracer), 0o644))
	on(t, h.Alpha, "systemd-run -q --unit killer -p Nice=-20 python3 /srv/killer.py")
	h.staysOnBeta("the usher", nil)
	here.areUntouched(t)

	h.Move(t, "tight", "alpha", "--final-state", "stopped")
	h.Do(t, "continue", "tight")
	h.runsOn(h.Alpha)

	hasNoInit(t, h.Beta)
	others.areUntouched(t)

	w := h.Workload(t, "tight")
	on(t, h.Alpha, "systemctl restart tight")
	awaitNext(t, h.Cluster, w, workload.Restarted)
	isConfinedAs(t, h.Alpha, "tight", h.was)
	on(t, h.Alpha, "! grep '(deleted)' /proc/$(pgrep -oxf '"+command+"')/maps")
}

func TestAHardenedServiceIsRestoredDrilledAndRecovered(t *testing.T) {
	h := newHardened(t, "ProcSubset=pid\nPrivateIPC=yes\n") // the other test has mounts below /proc instead
	h.Do(t, "checkpoint", "tight", "--dir", "/srv/saved", "--final-state", "dead")
	h.AwaitState(t, "tight", workload.Exited)
	h.Do(t, "restore", "tight", "--host", "alpha", "--dir", "/srv/saved")
	h.runsOn(h.Alpha)

	upgrade(t, h.Alpha, "v1", upgraded)
	h.Do(t, "protect", "tight", "--every", "1h", "--command", "test -s /tmp/count")
	newestPoint(t, h.Cluster, "tight")
	h.Do(t, "drill", "tight")
	if said := on(t, h.Beta, "ls /srv/out /srv/open | grep -v :; true"); said != "" {
		t.Errorf("the drill has left %q", said)
	}

	h.Do(t, "stop", "tight")
	h.Do(t, "recover", "tight")
	h.conn = fixture.Dial(t, h.Client, tightAddress+":7070")
	h.runsOn(h.Beta)
	newestPoint(t, h.Cluster, "tight")
}
