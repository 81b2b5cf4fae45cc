package programs

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// talks is a service that logs what it is told by `systemctl reload`, and has a log file of its own.
const talks = `import itertools, signal, socket, time
syslog = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
syslog.connect("/dev/log")
signal.signal(signal.SIGHUP, lambda *_: (print("reloaded", flush=True), syslog.send(b"<14>talker: by syslog")))
with open("/srv/log/talks", "a") as log:
    for n in itertools.count():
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
		if err := os.WriteFile(m.Path(path), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	hosttest.Run(t, m.Host, "sh", "-c", "mkdir /srv/log && systemctl daemon-reload && systemctl -q enable talks")
}

func TestAServiceMovesToTheSystemdOfAnotherHost(t *testing.T) {
	s := unitStage(t)
	hasService(t, s.alpha)
	hasService(t, s.beta)
	show := func(m *cluster.Member, property string) string {
		return hosttest.Run(t, m.Host, "systemctl", "show", "talks", "-P", property)
	}
	hosttest.Run(t, s.alpha.Host, "systemctl", "start", "talks", "talks.timer")
	first := show(s.alpha, "MainPID")
	s.do(t, "adopt", "talks", "--unit", "talks", "--host", "alpha", "--volume", "/srv/log")
	said := s.do(t, "doctor", "talks", "--to", "beta", "--verbose")
	for _, words := range []string{"takes the tree over as talks.service", "talks.timer", "this host's journal"} {
		if !strings.Contains(said, words) {
			t.Errorf("the doctor does not say %q:\n%s", words, said)
		}
	}

	hosttest.Run(t, s.alpha.Host, "systemd-run", "--unit=shut", "-p", "TemporaryFileSystem=/opt", "-p", "ProtectHome=yes", "sleep", "100000")
	s.do(t, "adopt", "shut", "--unit", "shut", "--host", "alpha")
	if said := s.ask(t, "doctor", "shut", "--to", "beta", "--verbose"); said.code == 0 || !strings.Contains(said.out, "'[Service]' TemporaryFileSystem= >>") {
		t.Errorf("the doctor does not say how a service with a tmpfs of its own can move:\n%s%s", said.out, said.complaint)
	}

	// A move that is undone leaves both hosts as they were.
	killed := false
	back, err := s.Migrate(t.Context(), func(m api.Migration) {
		if m.Phase == migration.Released && s.processes(t, s.beta) != "" {
			hosttest.Run(t, s.beta.Host, "kill", "-9", first)
			killed = true
		}
	}, "talks", "beta", "--probation", "20s")
	if err == nil || back.Phase != migration.RolledBack || !killed {
		t.Fatalf("the migration ended as %s, %v", back.Phase, err)
	}
	hosttest.Eventually(t, "systemd of both hosts has the unit as it was", func() bool {
		return show(s.alpha, "DropInPaths") == "" && show(s.beta, "DropInPaths") == ""
	})
	if show(s.alpha, "MainPID") != first || show(s.beta, "ActiveState") != "inactive" {
		t.Errorf("it is process %s on alpha, and %s on beta", show(s.alpha, "MainPID"), show(s.beta, "ActiveState"))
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
	hosttest.Run(t, s.beta.Host, "sh", "-c", "echo $(($0 - 500)) > /proc/sys/kernel/ns_last_pid", first)
	s.move(t, "talks", "beta")
	runsOn(s.beta, s.alpha)
	soon(t, s.beta, "test $$ -gt $(("+first+" + 1000))")
	if said := hosttest.Run(t, s.beta.Host, "journalctl", "-u", "drover-worker"); strings.Contains(said, "keeper has died") {
		t.Errorf("the worker takes the takeover for a fault:\n%s", said)
	}
	s.move(t, "talks", "alpha")
	runsOn(s.alpha, s.beta)

	w := s.workload(t, "talks")
	hosttest.Run(t, s.alpha.Host, "systemctl", "restart", "talks")
	s.awaitNext(t, w, workload.Restarted)

	// A stop overtakes a restart.
	hosttest.Run(t, s.alpha.Host, "sh", "-c", "touch /run/talks-waits && systemctl restart --no-block talks")
	hosttest.Eventually(t, "talks is restarting", func() bool { return s.workload(t, "talks").Status.End.Restarts() })
	hosttest.Run(t, s.alpha.Host, "systemctl", "stop", "talks")
	s.awaitEnd(t, "talks", workload.StoppedBy)
	s.do(t, "rm", "talks")
	s.do(t, "rearm", "talks", "--host", "beta", "--old-data")
	for _, m := range s.Workers {
		if state, drop := show(m, "ActiveState"), show(m, "DropInPaths"); state != "inactive" || drop != "" {
			t.Errorf("%s: after drover rm it is %s, with %q", m.Name, state, drop)
		}
	}
}

func TestAServiceThatSystemdHasStartedAgainIsNotRecoveredBesideIt(t *testing.T) {
	s := unitStage(t)
	hasService(t, s.alpha)
	hasService(t, s.beta)
	hosttest.Run(t, s.alpha.Host, "systemctl", "start", "talks")
	s.do(t, "adopt", "talks", "--unit", "talks", "--host", "alpha", "--volume", "/srv/log")
	s.do(t, "protect", "talks", "--every", "1h", "--to", "beta")
	w := s.workload(t, "talks")
	hosttest.Run(t, s.alpha.Host, "systemctl", "restart", "talks")
	s.awaitNext(t, w, workload.Restarted)
	s.refuses(t, errs.Conflict, []string{"running on alpha"}, "recover", "talks")
	hosttest.Run(t, s.alpha.Host, "systemctl", "stop", "talks")
	s.awaitEnd(t, "talks", workload.StoppedBy)
	s.do(t, "recover", "talks")
	skipsStart(t, s.alpha, "talks")
	s.do(t, "rm", "talks", "--force")
	s.do(t, "rearm", "talks", "--host", "alpha", "--old-data")
	hosttest.Eventually(t, "the unit is alpha's again", func() bool {
		return hosttest.Run(t, s.alpha.Host, "systemctl", "show", "talks", "-P", "DropInPaths") == ""
	})
}

func TestAServiceThatWasRecoveredElsewhereIsNotStartedWhenItsHostBoots(t *testing.T) {
	s := unitStage(t)
	hasService(t, s.alpha)
	hasService(t, s.beta)
	hosttest.Run(t, s.alpha.Host, "systemctl", "start", "talks")
	s.do(t, "adopt", "talks", "--unit", "talks", "--host", "alpha", "--volume", "/srv/log")
	dropIns := func() string { return hosttest.Run(t, s.alpha.Host, "systemctl", "show", "talks", "-P", "DropInPaths") }
	soon(t, s.alpha, "grep -qx 1 /srv/log/talks")
	s.do(t, "protect", "talks", "--every", "1s", "--to", "beta")
	s.do(t, "unprotect", "talks")
	hosttest.Eventually(t, "the unit is as it was", func() bool { return dropIns() == "" })
	s.do(t, "protect", "talks", "--every", "1s", "--to", "beta")
	hosttest.Eventually(t, "beta has a restore point", func() bool {
		w, err := s.Workload(t.Context(), "talks")
		return err == nil && w.Status.Points != nil && !w.Status.Points.Newest.IsZero()
	})
	if err := s.alpha.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	hosttest.Eventually(t, "alpha is silent", func() bool {
		var hosts []api.Host
		return s.JSON(t.Context(), &hosts, "hosts") == nil && slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Name == "alpha" && h.State == "silent" })
	})
	s.do(t, "recover", "talks", "--off", "alpha", "--reason", "a test has struck it")
	if err := s.alpha.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	copies := func(m *cluster.Member) string {
		return hosttest.Run(t, m.Host, "sh", "-c", "pgrep -f '[t]alks.py' || true")
	}
	hosttest.Eventually(t, "the unit is disarmed", func() bool { return strings.Contains(dropIns(), "zz-drover.conf") })
	said := hosttest.Run(t, s.alpha.Host, "systemctl", "show", "talks", "-p", "ExecMainStartTimestampMonotonic,ConditionTimestampMonotonic")
	if !strings.Contains(said, "StartTimestampMonotonic=0") || strings.Contains(said, "ConditionTimestampMonotonic=0") {
		t.Errorf("the boot has started a second copy, or has not tried to:\n%s", said)
	}
	if skipsStart(t, s.alpha, "talks"); copies(s.alpha) != "" {
		t.Error("it can be started again")
	}
	if log := hosttest.Run(t, s.beta.Host, "head", "-n", "2", "/srv/log/talks"); copies(s.beta) == "" || log != "0\n1" {
		t.Errorf("where it was recovered its process is %q, and its log begins with %q", copies(s.beta), log)
	}
	s.do(t, "rm", "talks", "--force")
	s.do(t, "rearm", "talks", "--host", "alpha", "--old-data")
	hosttest.Eventually(t, "the unit is alpha's again", func() bool { return dropIns() == "" })
}

func TestAProtectedServiceIsKeptFromBootsAsSoonAsItHasMoved(t *testing.T) {
	s := unitStage(t)
	hasService(t, s.alpha)
	hasService(t, s.beta)
	hosttest.Run(t, s.alpha.Host, "systemctl", "start", "talks")
	s.do(t, "adopt", "talks", "--unit", "talks", "--host", "alpha", "--volume", "/srv/log")

	s.do(t, "protect", "talks", "--every", "1h")
	s.do(t, "cordon", "alpha") // no host takes points from beta
	s.move(t, "talks", "beta")
	const dropIns = "/etc/systemd/system/talks.service.d/zz-drover"
	soon(t, s.beta, "! test -e "+dropIns+".conf")
	hosttest.Run(t, s.beta.Host, "test", "-e", dropIns+"-protected.conf")
	s.do(t, "unprotect", "talks")
	soon(t, s.beta, "! test -e "+dropIns+"-protected.conf")
}
