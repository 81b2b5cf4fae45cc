package programs

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// apart keeps a copy of each of its segments, and writes to both until it is asked. It answers with the number of the
// question, and with whether a child finds that content by the segments' keys. It has the last segment attached only
// while it writes. One key is also that of a segment in othersMemory.
const apart = systemV + `import random, select
sizes = {7100: 4 << 20, 7002: 5000, 7003: 8192}
copies = {key: bytearray(os.urandom(size)) for key, size in sizes.items()}
def find(key, flags=0):
    return attach(c.shmget(key, sizes[key], flags), sizes[key])
own = {key: find(key, 0o3640) for key in sizes}
for key, memory in own.items():
    memory[:] = bytes(copies[key])
c.shmdt(own.pop(7003))
c.semget(7004, 2, 0o3600)
def write(key, memory):
    at = random.randrange(sizes[key] - 8)
    memory[at:at + 8] = copies[key][at:at + 8] = os.urandom(8)
door, n = socket.create_server(("", 7071)), 0
while True:
    while not select.select([door], [], [], 0.002)[0]:
        for key, memory in own.items():
            write(key, memory)
    with door.accept()[0] as client:
        n += 1
        brief = find(7003)
        write(7003, brief)
        c.shmdt(brief)
        if os.fork() == 0:
            client.send(("%d %s" % (n, [find(key).raw == copies[key] for key in sizes])).encode())
            os._exit(0)
        os.wait()
`

// apartUnit fails to reload unless systemd starts that command in the namespace that has the segments.
const apartUnit = `[Service]
ExecStart=/usr/bin/python3 /srv/apart.py
ExecReload=/usr/bin/grep -qE "^ *7002 " /proc/sysvipc/shm
User=daemon
PrivateIPC=yes
ProtectKernelTunables=yes
ProtectProc=invisible
ProtectSystem=strict
SystemCallFilter=@system-service
`

func TestAServiceWithPrivateIPCKeepsItsSystemVMemory(t *testing.T) {
	s := unitCluster(t)
	hosts := map[*cluster.Member]string{}
	for i, m := range s.Workers {
		for path, text := range map[string]string{"/srv/apart.py": apart, "/etc/systemd/system/apart.service": apartUnit} {
			fixture.Check(t, os.WriteFile(m.Path(path), []byte(text), 0o644))
		}
		on(t, m, fmt.Sprintf("systemctl daemon-reload; echo %d > /proc/sys/kernel/ns_last_pid; %s", 10000*(i+1), othersMemory))
		hosts[m] = sharedMemory(t, m)
	}
	on(t, s.Alpha, "systemctl start apart")
	soon(t, s.Alpha, "ss -Hltn sport = 7071 | grep -q .")
	s.Do(t, "adopt", "apart", "--unit", "apart", "--host", "alpha", "--accept", "stays:/dev/shm/theirs")
	s.LeaveClients(t, "apart")

	const objects = "nsenter --ipc -t $(pgrep -oxf '/usr/bin/python3 /srv/apart.py') ipcs"
	asked, had := 0, on(t, s.Alpha, objects)
	if strings.Count(had, "\n0x") != 4 {
		t.Fatalf("it starts with\n%s", had)
	}
	isWholeOn := func(m *cluster.Member) {
		t.Helper()
		asked++
		got := on(t, m, "timeout 30 bash -c 'cat < /dev/tcp/127.0.0.1/7071'")
		if want := fmt.Sprint(asked, " [True, True, True]"); got != want {
			t.Fatalf("on %s it says %q, not %q", m.Name, got, want)
		}
		soon(t, m, `test "$(`+objects+` | xargs)" = '`+strings.Join(strings.Fields(had), " ")+"'") // its child ends
		on(t, m, "systemctl reload apart")
		for host, own := range hosts {
			hasSharedMemory(t, s, host, own)
		}
	}
	isWholeOn(s.Alpha)
	s.Move(t, "apart", "beta")
	isWholeOn(s.Beta)
	s.Move(t, "apart", "alpha", "--fill", "held", "--tracker", "hash")
	isWholeOn(s.Alpha)

	others := takePids(t, s.Beta, pidsOf(t, s, "apart"))
	s.Move(t, "apart", "beta")
	isWholeOn(s.Beta)
	others.areUntouched(t)

	s.Do(t, "checkpoint", "apart", "--dir", "/srv/saved", "--final-state", "dead")
	s.AwaitState(t, "apart", workload.Exited)
	s.Do(t, "restore", "apart", "--host", "beta", "--dir", "/srv/saved")
	soon(t, s.Beta, "systemctl reload apart") // systemd takes it over a little later
	isWholeOn(s.Beta)
}
