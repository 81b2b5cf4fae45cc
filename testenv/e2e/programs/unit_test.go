package programs

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// beats is a service with a watchdog, which it answers many times in the watchdog's time.
const beats = `import os, socket, time
def tell(what):
    s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    s.sendto(what, os.environ["NOTIFY_SOCKET"])
    s.close()
tell(b"READY=1")
while True:
    tell(b"WATCHDOG=1")
    time.sleep(0.3)
`

// beatsUnit starts it whenever it ends, and notes all that systemd does for it.
const beatsUnit = `[Unit]
OnFailure=alarm.service
[Service]
Type=notify
ExecStartPre=/bin/sh -c 'echo start >> /srv/done'
ExecStart=/usr/bin/python3 /srv/beats.py
ExecStop=/bin/sh -c 'echo stop >> /srv/done'
WatchdogSec=4
Restart=always
RestartSec=10ms
StandardOutput=null
StandardError=null
[Install]
WantedBy=multi-user.target
`

const alarmUnit = `[Service]
Type=oneshot
ExecStart=/bin/sh -c 'echo alarm >> /srv/done'
`

// unitStage is two workers on hosts with systemd, the first of which has the unit.
func unitStage(t *testing.T) *stage {
	t.Helper()
	c, err := cluster.New(t.Context(), hosttest.Bed(t), cluster.Options{
		Drover: program(t, "drover"), Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}, Systemd: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	s := &stage{Cluster: c, alpha: c.Workers[0], beta: c.Workers[1]}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("--- the journal of alpha\n%s", s.alpha.Journal())
		}
	})
	for path, text := range map[string]string{"/etc/systemd/system/beats.service": beatsUnit, "/etc/systemd/system/alarm.service": alarmUnit} {
		if err := os.WriteFile(s.alpha.Path(path), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range c.Workers {
		if err := os.WriteFile(m.Path("/srv/beats.py"), []byte(beats), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	hosttest.Run(t, s.alpha.Host, "sh", "-c", "systemctl daemon-reload && systemctl -q enable --now beats")
	return s
}

// unit is a property of the unit on alpha.
func (s *stage) unit(t *testing.T, property string) string {
	t.Helper()
	return hosttest.Run(t, s.alpha.Host, "systemctl", "show", "beats", "-P", property)
}

// processes are those of the service on a host.
func (s *stage) processes(t *testing.T, m *cluster.Member) string {
	t.Helper()
	return hosttest.Run(t, m.Host, "sh", "-c", "pgrep -f '[b]eats.py|[t]alks.py' || true")
}

// refusesStart says whether systemd refuses to start the unit, and tells why.
func (s *stage) refusesStart(t *testing.T) {
	t.Helper()
	skipsStart(t, s.alpha, "beats")
	if status := hosttest.Run(t, s.alpha.Host, "sh", "-c", "systemctl status beats || true"); !strings.Contains(status, "zz-drover.conf was not met") {
		t.Errorf("its status does not say why it cannot be started:\n%s", status)
	}
}

func TestAUnitIsNotStartedASecondTimeWhenItHasMoved(t *testing.T) {
	s := unitStage(t)
	first := s.unit(t, "MainPID")
	s.do(t, "adopt", "beats", "--unit", "beats.service", "--host", "alpha")
	if said := s.do(t, "doctor", "beats", "--to", "beta", "--verbose"); !strings.Contains(said, "systemd's beats.service") {
		t.Errorf("the doctor does not name the service manager:\n%s", said)
	}

	// A move that is undone after the watchdog's time.
	back, err := s.Migrate(t.Context(), func(m api.Migration) {
		if m.Phase == migration.Released && s.processes(t, s.beta) != "" {
			time.Sleep(4500 * time.Millisecond) // the watchdog's time has to pass
			hosttest.Run(t, s.beta.Host, "kill", "-9", first)
		}
	}, "beats", "beta", "--probation", "20s")
	if err == nil || back.Phase != migration.RolledBack {
		t.Fatalf("the migration ended as %s, %v", back.Phase, err)
	}
	if now := s.unit(t, "MainPID"); now != first {
		t.Errorf("the source was process %s and is %s", first, now)
	}
	hosttest.Eventually(t, "systemd looks after it again", func() bool {
		return s.unit(t, "DropInPaths") == "" && s.unit(t, "WatchdogUSec") == "4s" && s.unit(t, "Restart") == "always"
	})

	s.move(t, "beats", "beta")
	s.refusesStart(t)
	if err := s.alpha.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.alpha.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.refusesStart(t)
	if left := s.processes(t, s.alpha); left != "" {
		t.Errorf("alpha has a second copy: %s", left)
	}
	if done := hosttest.Run(t, s.alpha.Host, "cat", "/srv/done"); done != "start" {
		t.Errorf("systemd has done for it: %s", done)
	}

	boot := hosttest.Run(t, s.alpha.Host, "cat", "/proc/sys/kernel/random/boot_id")
	hosttest.Eventually(t, "the record knows that alpha has booted", func() bool {
		var hosts []api.Host
		return s.JSON(t.Context(), &hosts, "hosts") == nil && slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Name == "alpha" && h.Facts.Boot == boot })
	})
	s.awaitUp(t)
	s.move(t, "beats", "alpha")
	hosttest.Eventually(t, "systemd has taken it over", func() bool { return s.unit(t, "MainPID") == first && s.unit(t, "DropInPaths") == "" })
	w := s.workload(t, "beats")
	hosttest.Run(t, s.alpha.Host, "kill", "-9", first)
	s.awaitNext(t, w, workload.Crashed)
	s.do(t, "release", "beats")
	if s.unit(t, "ActiveState") != "active" || len(strings.Fields(s.processes(t, s.alpha))) != 1 {
		t.Errorf("after drover release the service is %s: %s", s.unit(t, "ActiveState"), s.processes(t, s.alpha))
	}
}

func TestAUnitThatIsStoppedOrForgottenIsItsManagersAgain(t *testing.T) {
	s := unitStage(t)
	adopt := func() { s.do(t, "adopt", "beats", "--unit", "beats", "--host", "alpha") }
	adopt()
	s.do(t, "stop", "beats")
	s.refusesStart(t)
	s.do(t, "rm", "beats")
	if left := s.processes(t, s.alpha); left != "" {
		t.Errorf("it was stopped, and runs: %s", left)
	}
	hosttest.Run(t, s.alpha.Host, "systemctl", "start", "beats")

	adopt()
	s.do(t, "checkpoint", "beats", "--dir", "/root/running")
	hosttest.Eventually(t, "systemd looks after it again", func() bool { return s.unit(t, "DropInPaths") == "" })
	s.do(t, "checkpoint", "beats", "--dir", "/root/dead", "--final-state", "dead")
	s.refusesStart(t)
	s.awaitState(t, "beats", workload.Exited)
	s.do(t, "restore", "beats", "--dir", "/root/dead", "--host", "alpha")
	pid := strconv.Itoa(s.workload(t, "beats").Status.Pid)
	hosttest.Eventually(t, "systemd has taken it over", func() bool { return s.unit(t, "MainPID") == pid && s.unit(t, "DropInPaths") == "" })
	s.do(t, "rm", "--force", "beats")
	hosttest.Run(t, s.alpha.Host, "systemctl", "start", "beats")

	adopt()
	s.move(t, "beats", "beta")
	s.refuses(t, errs.Conflict, []string{"belongs to beta"}, "rearm", "beats", "--host", "alpha", "--old-data")
	s.do(t, "rm", "--force", "beats")
	s.refusesStart(t)
	s.do(t, "rearm", "beats", "--host", "alpha", "--old-data")
	hosttest.Run(t, s.alpha.Host, "systemctl", "start", "beats")
	if drop := s.unit(t, "DropInPaths"); drop != "" {
		t.Errorf("drover has left %s", drop)
	}
}

func TestAUnitWhoseHostGoesDownInItsMoveIsStartedByTheNextBoot(t *testing.T) {
	s := unitStage(t)
	s.do(t, "adopt", "beats", "--unit", "beats", "--host", "alpha")
	s.do(t, "migrate", "beats", "--to", "beta", "--bandwidth", "100B", "--detach")
	hosttest.Eventually(t, "its service manager is disarmed", func() bool { return s.unit(t, "Restart") == "no" })
	if err := s.alpha.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.alpha.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	hosttest.Eventually(t, "the move is undone and the service runs", func() bool {
		return s.unit(t, "ActiveState") == "active" && s.unit(t, "DropInPaths") == ""
	})
	if left := s.processes(t, s.beta); left != "" {
		t.Errorf("beta has a copy: %s", left)
	}
}
