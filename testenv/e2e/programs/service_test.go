package programs

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// talks is a service that logs what it is told by `systemctl reload`, and has a log file of its own.
const talks = `import itertools, os, signal, socket, time
syslog = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
syslog.connect("/dev/log")
signal.signal(signal.SIGHUP, lambda *_: (print("reloaded", flush=True), syslog.send(b"<14>talker: by syslog")))
with open("/srv/log/talks", "a") as log:
    for n in itertools.count():
        while os.path.exists("/run/talks-rests"):
            time.sleep(0.2)
        print(n, file=log, flush=True)
        time.sleep(0.2)
`

const talksUnit = `[Service]
ExecStartPre=-/usr/bin/sh -c '! test -e /run/talks-waits || exec sleep 1000'
ExecStart=/usr/bin/python3 /srv/talks.py
ExecReload=/bin/kill -HUP $MAINPID
SyslogIdentifier=talker
Restart=always
TasksMax=7
[Install]
WantedBy=multi-user.target
`

const talksTimer = `[Timer]
OnCalendar=*-01-01
[Install]
WantedBy=timers.target
`

// hasService puts the service on a host.
func hasService(t *testing.T, m *cluster.Member) {
	t.Helper()
	for path, text := range map[string]string{"/srv/talks.py": talks, "/etc/systemd/system/talks.service": talksUnit, "/etc/systemd/system/talks.timer": talksTimer} {
		fixture.Check(t, os.WriteFile(m.Path(path), []byte(text), 0o644))
	}
	hosttest.Run(t, m.Host, "sh", "-c", "mkdir /srv/log && systemctl daemon-reload && systemctl -q enable talks")
}

func TestAServiceMovesToTheSystemdOfAnotherHost(t *testing.T) {
	s := unitCluster(t)
	hasService(t, s.Alpha)
	hasService(t, s.Beta)
	show := func(m *cluster.Member, property string) string {
		return hosttest.Run(t, m.Host, "systemctl", "show", "talks", "-P", property)
	}
	hosttest.Run(t, s.Alpha.Host, "systemctl", "start", "talks", "talks.timer")
	first := show(s.Alpha, "MainPID")
	s.Do(t, "adopt", "talks", "--unit", "talks", "--host", "alpha", "--volume", "/srv/log")
	report := doctorAccepts(t, s, "talks", "beta")
	finds(t, report, "GO service manager beta", "talks.service")
	finds(t, report, "GO jobs alpha", "talks.timer")
	finds(t, report, "GO journal beta")

	hosttest.Run(t, s.Alpha.Host, "systemd-run", "--unit=shut", "-p", "TemporaryFileSystem=/opt", "-p", "ProtectHome=yes", "sleep", "100000")
	s.Do(t, "adopt", "shut", "--unit", "shut", "--host", "alpha")
	finds(t, doctorRefuses(t, s, "shut", "beta"), "NO-GO unit alpha", "'[Service]' TemporaryFileSystem= >>")

	// A move that is undone leaves both hosts as they were. It can be undone only if the service writes nothing.
	for _, m := range s.Workers {
		on(t, m, "touch /run/talks-rests")
	}
	failsProbation(t, s, "talks", s.Beta, func() { on(t, s.Beta, "grep -q talks.py /proc/"+first+"/cmdline; kill -9 "+first) })
	for _, m := range s.Workers {
		on(t, m, "rm /run/talks-rests")
	}
	hosttest.Eventually(t, "systemd of both hosts has the unit as it was", func() bool {
		return show(s.Alpha, "DropInPaths") == "" && show(s.Beta, "DropInPaths") == ""
	})
	if show(s.Alpha, "MainPID") != first || show(s.Beta, "ActiveState") != "inactive" {
		t.Errorf("it is process %s on alpha, and %s on beta", show(s.Alpha, "MainPID"), show(s.Beta, "ActiveState"))
	}

	runsOn := func(here, there *cluster.Member) {
		t.Helper()
		if show(here, "MainPID") != first || show(here, "DropInPaths") != "" {
			t.Fatal("the migration is over, and systemd has not taken the service over")
		}
		if show(here, "ActiveState") != "active" || show(here, "TasksMax") != "7" || show(here, "TasksCurrent") == "0" {
			t.Errorf("it is %s, with %s of %s tasks", show(here, "ActiveState"), show(here, "TasksCurrent"), show(here, "TasksMax"))
		}
		hosttest.Run(t, here.Host, "systemctl", "reload", "talks")
		hosttest.Eventually(t, "its journal has what it says", func() bool {
			said := hosttest.Run(t, here.Host, "journalctl", "-u", "talks", "-t", "talker", "-o", "cat", "-n", "20")
			return strings.Contains(said, "reloaded") && strings.Contains(said, "by syslog")
		})
		written := len(strings.Fields(hosttest.Run(t, here.Host, "cat", "/srv/log/talks")))
		hosttest.Eventually(t, "it goes on writing its log file", func() bool {
			log := strings.Fields(hosttest.Run(t, here.Host, "cat", "/srv/log/talks"))
			for n, line := range log {
				if line != strconv.Itoa(n) {
					t.Fatalf("line %d of %d of its log file is %q", n, len(log), line)
				}
			}
			return len(log) > written
		})
		if skipsStart(t, there, "talks"); show(there, "ActiveState") != "inactive" {
			t.Errorf("where it came from it is %s", show(there, "ActiveState"))
		}
	}
	// On hosts that have booted alike, the target's next pids are the tree's.
	hosttest.Run(t, s.Beta.Host, "sh", "-c", "echo $(($0 - 500)) > /proc/sys/kernel/ns_last_pid", first)
	s.Move(t, "talks", "beta")
	runsOn(s.Beta, s.Alpha)
	soon(t, s.Beta, "test $$ -gt $(("+first+" + 1000))")
	if said := hosttest.Run(t, s.Beta.Host, "journalctl", "-u", "drover-worker"); strings.Contains(said, "keeper has died") {
		t.Errorf("the worker takes the takeover for a fault:\n%s", said)
	}
	s.Move(t, "talks", "alpha")
	runsOn(s.Alpha, s.Beta)

	w := s.Workload(t, "talks")
	hosttest.Run(t, s.Alpha.Host, "systemctl", "restart", "talks")
	awaitNext(t, s, w, workload.Restarted)

	// A stop overtakes a restart.
	hosttest.Run(t, s.Alpha.Host, "sh", "-c", "touch /run/talks-waits && systemctl restart --no-block talks")
	s.AwaitWorkload(t, "talks", "talks is restarting", func(w api.Workload) bool { return w.Status.End.Restarts() })
	hosttest.Run(t, s.Alpha.Host, "systemctl", "stop", "talks")
	awaitCause(t, s, "talks", workload.StoppedBy)
	s.Do(t, "rm", "talks")
	s.Do(t, "rearm", "talks", "--host", "beta", "--old-data")
	for _, m := range s.Workers {
		if state, drop := show(m, "ActiveState"), show(m, "DropInPaths"); state != "inactive" || drop != "" {
			t.Errorf("%s: after drover rm it is %s, with %q", m.Name, state, drop)
		}
	}
}

func restartedServiceIsNotRecovered(t *testing.T, s *fixture.Cluster) {
	hasService(t, s.Alpha)
	hasService(t, s.Beta)
	hosttest.Run(t, s.Alpha.Host, "systemctl", "start", "talks")
	s.Do(t, "adopt", "talks", "--unit", "talks", "--host", "alpha", "--volume", "/srv/log")
	s.Do(t, "protect", "talks", "--every", "1h", "--to", "beta")
	w := s.Workload(t, "talks")
	hosttest.Run(t, s.Alpha.Host, "systemctl", "restart", "talks")
	awaitNext(t, s, w, workload.Restarted)
	s.Refuses(t, errs.Conflict, []string{"running on alpha"}, "recover", "talks")
	hosttest.Run(t, s.Alpha.Host, "systemctl", "stop", "talks")
	awaitCause(t, s, "talks", workload.StoppedBy)
	s.Do(t, "recover", "talks")
	skipsStart(t, s.Alpha, "talks")
	s.Do(t, "rm", "talks", "--force")
	s.Do(t, "rearm", "talks", "--host", "alpha", "--old-data")
	hosttest.Eventually(t, "the unit is alpha's again", func() bool {
		return hosttest.Run(t, s.Alpha.Host, "systemctl", "show", "talks", "-P", "DropInPaths") == ""
	})
}

func TestAServiceThatWasRecoveredElsewhereIsNotStartedWhenItsHostBoots(t *testing.T) {
	s := unitCluster(t)
	hasService(t, s.Alpha)
	hasService(t, s.Beta)
	hosttest.Run(t, s.Alpha.Host, "systemctl", "start", "talks")
	s.Do(t, "adopt", "talks", "--unit", "talks", "--host", "alpha", "--volume", "/srv/log")
	dropIns := func() string { return hosttest.Run(t, s.Alpha.Host, "systemctl", "show", "talks", "-P", "DropInPaths") }
	soon(t, s.Alpha, "grep -qx 1 /srv/log/talks")
	s.Do(t, "protect", "talks", "--every", "1s", "--to", "beta")
	s.Do(t, "unprotect", "talks")
	hosttest.Eventually(t, "the unit is as it was", func() bool { return dropIns() == "" })
	s.Do(t, "protect", "talks", "--every", "1s", "--to", "beta")
	awaitPoint(t, s, "talks")
	powerOff(t, s.Alpha)
	s.AwaitSilent(t, "alpha")
	s.Do(t, "recover", "talks", "--off", "alpha", "--reason", "a test has struck it")
	fixture.Check(t, s.Alpha.Boot(t.Context()))
	copies := func(m *cluster.Member) string {
		return hosttest.Run(t, m.Host, "sh", "-c", "pgrep -f '[t]alks.py' || true")
	}
	hosttest.Eventually(t, "the unit is disarmed", func() bool { return strings.Contains(dropIns(), "zz-drover.conf") })
	said := hosttest.Run(t, s.Alpha.Host, "systemctl", "show", "talks", "-p", "ExecMainStartTimestampMonotonic,ConditionTimestampMonotonic")
	if !strings.Contains(said, "StartTimestampMonotonic=0") || strings.Contains(said, "ConditionTimestampMonotonic=0") {
		t.Errorf("the boot has started a second copy, or has not tried to:\n%s", said)
	}
	if skipsStart(t, s.Alpha, "talks"); copies(s.Alpha) != "" {
		t.Error("it can be started again")
	}
	if log := hosttest.Run(t, s.Beta.Host, "head", "-n", "2", "/srv/log/talks"); copies(s.Beta) == "" || log != "0\n1" {
		t.Errorf("where it was recovered its process is %q, and its log begins with %q", copies(s.Beta), log)
	}
	s.Do(t, "rm", "talks", "--force")
	s.Do(t, "rearm", "talks", "--host", "alpha", "--old-data")
	hosttest.Eventually(t, "the unit is alpha's again", func() bool { return dropIns() == "" })
}

func TestAProtectedServiceIsKeptFromBootsAsSoonAsItHasMoved(t *testing.T) {
	s := unitCluster(t)
	hasService(t, s.Alpha)
	hasService(t, s.Beta)
	hosttest.Run(t, s.Alpha.Host, "systemctl", "start", "talks")
	s.Do(t, "adopt", "talks", "--unit", "talks", "--host", "alpha", "--volume", "/srv/log")

	s.Do(t, "protect", "talks", "--every", "1h")
	s.Do(t, "cordon", "alpha") // no host takes points from beta
	s.Move(t, "talks", "beta")
	const dropIns = "/etc/systemd/system/talks.service.d/zz-drover"
	soon(t, s.Beta, "! test -e "+dropIns+".conf")
	hosttest.Run(t, s.Beta.Host, "test", "-e", dropIns+"-protected.conf")
	s.Do(t, "unprotect", "talks")
	soon(t, s.Beta, "! test -e "+dropIns+"-protected.conf")
}
