package programs

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// reloads is a service of Type=notify-reload. It logs its monotonic clock at each reload.
const reloads = `import os, signal, socket, time
def tell(text):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as s:
        s.sendto(text.encode(), os.environ["NOTIFY_SOCKET"])
def reload(*_):
    tell("RELOADING=1\nMONOTONIC_USEC=%d" % (time.monotonic() * 1e6))
    print(time.monotonic(), flush=True)
    tell("READY=1")
signal.signal(signal.SIGUSR1, reload)
os.write(3, b"opened")
tell("READY=1")
while True:
    signal.pause()
`

const reloadsUnit = `[Service]
Type=notify-reload
ReloadSignal=SIGUSR1
ExecStart=/usr/bin/python3 /srv/reloads.py
StandardOutput=truncate:/srv/log/out
OpenFile=/srv/log/opened:log:truncate
`

func takeoverKeepsLogsAndReload(t *testing.T, s *fixture.Cluster) {
	for _, m := range s.Workers {
		for path, text := range map[string]string{"/srv/reloads.py": reloads, "/etc/systemd/system/reloads.service": reloadsUnit} {
			fixture.Check(t, os.WriteFile(m.Path(path), []byte(text), 0o644))
		}
	}
	hosttest.Run(t, s.Alpha.Host, "sh", "-c", "mkdir /srv/log && touch /srv/log/opened && systemctl start reloads")
	s.Do(t, "adopt", "reloads", "--unit", "reloads", "--host", "alpha", "--volume", "/srv/log")
	count := 0
	reloadsOn := func(m *cluster.Member) {
		t.Helper()
		hosttest.Run(t, m.Host, "systemctl", "reload", "reloads")
		count++
		hosttest.Eventually(t, "its log has all reloads", func() bool {
			lines, before := strings.Fields(hosttest.Run(t, m.Host, "cat", "/srv/log/out")), 0.0
			for _, line := range lines {
				clock, err := strconv.ParseFloat(line, 64)
				if err != nil || clock < before {
					t.Fatalf("its log is %q", lines)
				}
				before = clock
			}
			return len(lines) == count
		})
		if got := hosttest.Run(t, m.Host, "cat", "/srv/log/opened"); got != "opened" {
			t.Errorf("the file that systemd opened for it has %q", got)
		}
	}
	reloadsOn(s.Alpha)
	for _, m := range []*cluster.Member{s.Beta, s.Alpha} { // each pause puts its clock further behind
		s.Move(t, "reloads", m.Name)
		reloadsOn(m)
	}

	hosttest.Run(t, s.Alpha.Host, "systemctl", "restart", "reloads")
	isAsItWas := func(m *cluster.Member) {
		t.Helper()
		if got := hosttest.Run(t, m.Host, "systemctl", "show", "reloads", "-P", "Type,DropInPaths"); got != "notify-reload" {
			t.Errorf("on %s its type and drop-ins are %q", m.Name, got)
		}
	}
	isAsItWas(s.Alpha)
	hosttest.Run(t, s.Alpha.Host, "systemctl", "stop", "reloads")
	s.Do(t, "rm", "reloads")
	s.Do(t, "rearm", "reloads", "--host", "beta", "--old-data")
	isAsItWas(s.Beta)
	for _, m := range s.Workers {
		on(t, m, "rm -rf /srv/log")
	}
}
