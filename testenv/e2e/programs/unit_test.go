package programs

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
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

// unitCluster is two workers on hosts with systemd.
func unitCluster(t *testing.T) *fixture.Cluster {
	t.Helper()
	return newClusterOf(t, cluster.Options{Systemd: true})
}

// startBeats starts the service on alpha. beta gets its program, but not its unit.
func startBeats(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	put(t, s, "/etc/systemd/system/beats.service", beatsUnit)
	put(t, s, "/etc/systemd/system/alarm.service", alarmUnit)
	for _, m := range s.Workers {
		fixture.Check(t, os.WriteFile(m.Path("/srv/beats.py"), []byte(beats), 0o644))
	}
	on(t, s.Alpha, "systemctl daemon-reload; systemctl -q enable --now beats")
}

// beatsProperty is a property of the unit on alpha.
func beatsProperty(t *testing.T, s *fixture.Cluster, property string) string {
	t.Helper()
	return hosttest.Run(t, s.Alpha.Host, "systemctl", "show", "beats", "-P", property)
}

// serviceProcesses are those of the service on a host.
func serviceProcesses(t *testing.T, m *cluster.Member) string {
	t.Helper()
	return hosttest.Run(t, m.Host, "sh", "-c", "pgrep -f '[b]eats.py|[t]alks.py' || true")
}

// refusesStart says whether systemd refuses to start the unit, and tells why.
func refusesStart(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	skipsStart(t, s.Alpha, "beats")
	if status := hosttest.Run(t, s.Alpha.Host, "sh", "-c", "systemctl status beats || true"); !strings.Contains(status, "zz-drover.conf was not met") {
		t.Errorf("its status does not say why it cannot be started:\n%s", status)
	}
}

func TestAUnitIsNotStartedASecondTimeWhenItHasMoved(t *testing.T) {
	s := unitCluster(t)
	startBeats(t, s)
	first := beatsProperty(t, s, "MainPID")
	s.Do(t, "adopt", "beats", "--unit", "beats.service", "--host", "alpha")
	finds(t, doctorAccepts(t, s, "beats", "beta"), "GO service manager alpha", "beats.service")

	// A move that is undone after the watchdog's time.
	failsProbation(t, s, "beats", s.Beta, func() {
		time.Sleep(4500 * time.Millisecond) // the watchdog's time has to pass, and nothing may happen in it
		on(t, s.Beta, "grep -q beats.py /proc/"+first+"/cmdline; kill -9 "+first)
	})
	if now := beatsProperty(t, s, "MainPID"); now != first {
		t.Errorf("the source was process %s and is %s", first, now)
	}
	hosttest.Eventually(t, "systemd looks after it again", func() bool {
		return beatsProperty(t, s, "DropInPaths") == "" && beatsProperty(t, s, "WatchdogUSec") == "4s" && beatsProperty(t, s, "Restart") == "always"
	})

	s.Move(t, "beats", "beta")
	refusesStart(t, s)
	powerOff(t, s.Alpha)
	fixture.Check(t, s.Alpha.Boot(t.Context()))
	refusesStart(t, s)
	if left := serviceProcesses(t, s.Alpha); left != "" {
		t.Errorf("alpha has a second copy: %s", left)
	}
	if done := hosttest.Run(t, s.Alpha.Host, "cat", "/srv/done"); done != "start" {
		t.Errorf("systemd has done for it: %s", done)
	}

	boot := hosttest.Run(t, s.Alpha.Host, "cat", "/proc/sys/kernel/random/boot_id")
	s.AwaitHost(t, "alpha", "alpha is up in its new boot", func(h api.Host) bool { return h.Facts.Boot == boot && h.State == "up" })
	s.Move(t, "beats", "alpha")
	hosttest.Eventually(t, "systemd has taken it over", func() bool {
		return beatsProperty(t, s, "MainPID") == first && beatsProperty(t, s, "DropInPaths") == ""
	})
	w := s.Workload(t, "beats")
	hosttest.Run(t, s.Alpha.Host, "kill", "-9", first)
	awaitNext(t, s, w, workload.Crashed)
	s.Do(t, "release", "beats")
	if beatsProperty(t, s, "ActiveState") != "active" || len(strings.Fields(serviceProcesses(t, s.Alpha))) != 1 {
		t.Errorf("after drover release the service is %s: %s", beatsProperty(t, s, "ActiveState"), serviceProcesses(t, s.Alpha))
	}
}

// packageBeats puts the unit on alpha where a package would, so that it cannot come along.
const packageBeats = `systemctl -q disable beats; mv /etc/systemd/system/beats.service /usr/lib/systemd/system; systemctl -q enable --now beats`

func TestAUnitComesAlongToAHostThatLacksIt(t *testing.T) {
	s := unitCluster(t)
	startBeats(t, s)
	s.Do(t, "adopt", "beats", "--unit", "beats.service", "--host", "alpha")
	first := beatsProperty(t, s, "MainPID")
	failsProbation(t, s, "beats", s.Beta, func() { on(t, s.Beta, "kill -9 $(pgrep -f '[b]eats.py')") })
	soon(t, s.Beta, "! ls /etc/systemd/system | grep beats && [ ! -e /sys/fs/cgroup/system.slice/beats.service ]")

	t.Log("no package of its program goes back")
	const setVersion = `sed -i '/^Package: python3.*-minimal$/,/^$/s/^Version: %s/Version: %s/' /var/lib/dpkg/status`
	on(t, s.Beta, fmt.Sprintf(setVersion, "3", "2"))
	s.Refuses(t, errs.Refused, []string{"would go back from python3"}, "migrate", "beats", "--to", "beta")
	on(t, s.Beta, fmt.Sprintf(setVersion, "2", "4"))

	s.Move(t, "beats", "beta")
	on(t, s.Beta, `systemctl is-enabled beats; [ "$(pgrep -f '[b]eats.py')" = $(systemctl show -P MainPID beats) ]; [ $(cat /srv/done) = start ]`)
	finds(t, doctorAccepts(t, s, "beats", "alpha"), "GO service manager alpha") // it still runs alpha's version
	w := s.Workload(t, "beats")
	on(t, s.Beta, "systemctl kill -s KILL beats")
	awaitNext(t, s, w, workload.Crashed)
	finds(t, doctorRefuses(t, s, "beats", "alpha"), "NO-GO packages alpha", "--accept package:python3")
	if left := serviceProcesses(t, s.Alpha); left != "" {
		t.Errorf("process %s has moved, and alpha has %s", first, left)
	}
}

func TestAUnitThatIsInstalledAfterTheMoveStartsNoSecondCopy(t *testing.T) {
	s := unitCluster(t)
	startBeats(t, s)
	on(t, s.Alpha, packageBeats)
	s.Do(t, "adopt", "beats", "--unit", "beats.service", "--host", "alpha")
	s.Refuses(t, errs.Refused, []string{"no unit beats.service"}, "migrate", "beats", "--to", "beta")
	s.Do(t, "update", "beats", "--accept", "unit:beats.service")
	first := beatsProperty(t, s, "MainPID")
	failsProbation(t, s, "beats", s.Beta, func() { on(t, s.Beta, "kill -9 "+first) })
	on(t, s.Beta, "[ ! -e /etc/systemd/system/beats.service.d ]")

	s.Move(t, "beats", "beta")
	fixture.Check(t, os.WriteFile(s.Beta.Path("/etc/systemd/system/beats.service"), []byte(beatsUnit), 0o644))
	on(t, s.Beta, "systemctl daemon-reload")
	skipsStart(t, s.Beta, "beats")
	fixture.Check(t, s.Beta.Restart(t.Context()))
	s.AwaitWell(t, time.Now())
	skipsStart(t, s.Beta, "beats")
	if all := serviceProcesses(t, s.Beta); all != first {
		t.Errorf("beta has the processes %q for %s", all, first)
	}

	s.Refuses(t, errs.Refused, []string{"does not run under"}, "restart", "beats")
	s.Do(t, "stop", "beats")
	s.Do(t, "start", "beats")
	on(t, s.Beta, `[ "$(pgrep -f '[b]eats.py')" = $(systemctl show -P MainPID beats) ] && [ ! -e /etc/systemd/system/beats.service.d ]`)
	s.Move(t, "beats", "alpha")
	skipsStart(t, s.Beta, "beats")
}

func TestAUnitThatItsTargetLacksIsDisarmedForAServiceThatWasAdoptedByPid(t *testing.T) {
	s := unitCluster(t)
	startBeats(t, s)
	on(t, s.Alpha, packageBeats)
	first := beatsProperty(t, s, "MainPID")
	s.Do(t, "adopt", "beats", "--pid", first, "--host", "alpha", "--accept", "unit:beats.service")
	const file = "/etc/systemd/system/beats.service"
	installs := func() {
		t.Helper()
		fixture.Check(t, os.WriteFile(s.Beta.Path(file), []byte(beatsUnit), 0o644))
		on(t, s.Beta, "systemctl daemon-reload; systemctl -q enable beats")
	}
	const uninstall = "systemctl -q disable beats; rm " + file + "; systemctl daemon-reload"

	t.Log("it is installed during a move, which is rolled back")
	failsProbation(t, s, "beats", s.Beta, func() {
		installs()
		skipsStart(t, s.Beta, "beats")
		on(t, s.Beta, "kill -9 "+first)
	})
	soon(t, s.Beta, "[ ! -e "+file+".d ]")
	on(t, s.Beta, uninstall)

	t.Log("and after a move; the next host's unit takes the service over")
	s.Move(t, "beats", "beta")
	installs()
	skipsStart(t, s.Beta, "beats")
	on(t, s.Beta, uninstall)
	s.Move(t, "beats", "alpha")
	soon(t, s.Alpha, "[ $(systemctl show -P MainPID beats) = "+first+" ]")
	s.Do(t, "rm", "--force", "beats")
	s.Do(t, "rearm", "beats", "--host", "beta", "--old-data")

	t.Log("and after a recovery, which brings no unit of a package along")
	on(t, s.Alpha, "systemctl start beats")
	s.Do(t, "adopt", "beats", "--pid", beatsProperty(t, s, "MainPID"), "--host", "alpha", "--accept", "unit:beats.service")
	s.Do(t, "protect", "beats", "--every", "1h")
	newestPoint(t, s, "beats")
	powerOff(t, s.Alpha)
	s.Do(t, "recover", "beats", "--off", "alpha", "--reason", "a test has switched it off")
	recovered := serviceProcesses(t, s.Beta)
	installs()
	on(t, s.Beta, "systemctl start beats") // a unit that comes this early may take the service over, and is then active
	if all := serviceProcesses(t, s.Beta); all != recovered || all == "" {
		t.Fatalf("beta has the processes %q for %q", all, recovered)
	}

	t.Log("after a boot, the unit runs the only copy")
	powerOn(t, s.Alpha)
	powerOff(t, s.Beta)
	powerOn(t, s.Beta)
	s.AwaitWell(t, time.Now())
	s.Do(t, "start", "beats")
	soon(t, s.Beta, `[ "$(pgrep -f '[b]eats.py')" = $(systemctl show -P MainPID beats) ]`)
	skipsStart(t, s.Alpha, "beats")
}

func forgottenUnitIsItsManagersAgain(t *testing.T, s *fixture.Cluster) {
	startBeats(t, s)
	adopt := func() { s.Do(t, "adopt", "beats", "--unit", "beats", "--host", "alpha") }
	adopt()
	on(t, s.Alpha, ": > /srv/done; systemd-run -q -u client -p Requires=beats.service -p After=beats.service sleep 600")
	s.Do(t, "stop", "beats")
	if done, end := on(t, s.Alpha, "cat /srv/done"), s.Workload(t, "beats").Status.End; done != "stop" || end.Cause != workload.StoppedBy || end.By == "" {
		t.Errorf("systemd has done %q for its stop, and its end is %+v", done, end)
	}
	on(t, s.Alpha, "systemctl is-active client && systemctl stop client")
	refusesStart(t, s)
	s.Do(t, "start", "beats")
	s.Do(t, "stop", "beats", "--grace", "5s")
	if done := on(t, s.Alpha, "cat /srv/done"); done != "stop\nstart\nstop" {
		t.Errorf("after a stop with --grace, systemd has done %q", done)
	}
	refusesStart(t, s)
	s.Do(t, "rm", "beats")
	if left := serviceProcesses(t, s.Alpha); left != "" {
		t.Errorf("it was stopped, and runs: %s", left)
	}
	hosttest.Run(t, s.Alpha.Host, "systemctl", "start", "beats")

	adopt()
	s.Do(t, "checkpoint", "beats", "--dir", "/root/running")
	hosttest.Eventually(t, "systemd looks after it again", func() bool { return beatsProperty(t, s, "DropInPaths") == "" })
	s.Do(t, "checkpoint", "beats", "--dir", "/root/dead", "--final-state", "dead")
	refusesStart(t, s)
	s.AwaitState(t, "beats", workload.Exited)
	s.Do(t, "restore", "beats", "--dir", "/root/dead", "--host", "alpha")
	pid := strconv.Itoa(s.Workload(t, "beats").Status.Pid)
	hosttest.Eventually(t, "systemd has taken it over", func() bool { return beatsProperty(t, s, "MainPID") == pid && beatsProperty(t, s, "DropInPaths") == "" })
	s.Do(t, "rm", "--force", "beats")
	hosttest.Run(t, s.Alpha.Host, "systemctl", "start", "beats")

	adopt()
	s.Move(t, "beats", "beta")
	s.Refuses(t, errs.Conflict, []string{"belongs to beta"}, "rearm", "beats", "--host", "alpha", "--old-data")
	s.Do(t, "rm", "--force", "beats")
	refusesStart(t, s)
	s.Do(t, "rearm", "beats", "--host", "alpha", "--old-data")
	hosttest.Run(t, s.Alpha.Host, "systemctl", "start", "beats")
	if drop := beatsProperty(t, s, "DropInPaths"); drop != "" {
		t.Errorf("drover has left %s", drop)
	}
	on(t, s.Alpha, "systemctl -q disable --now beats; rm -r /root/running /root/dead")
}

func TestAUnitWhoseHostGoesDownInItsMoveIsStartedByTheNextBoot(t *testing.T) {
	s := unitCluster(t)
	startBeats(t, s)
	s.Do(t, "adopt", "beats", "--unit", "beats", "--host", "alpha")
	s.Do(t, "migrate", "beats", "--to", "beta", "--bandwidth", "100B", "--detach")
	hosttest.Eventually(t, "its service manager is disarmed", func() bool { return beatsProperty(t, s, "Restart") == "no" })
	powerOff(t, s.Alpha)
	fixture.Check(t, s.Alpha.Boot(t.Context()))
	hosttest.Eventually(t, "the move is undone and the service runs", func() bool {
		return beatsProperty(t, s, "ActiveState") == "active" && beatsProperty(t, s, "DropInPaths") == ""
	})
	if left := serviceProcesses(t, s.Beta); left != "" {
		t.Errorf("beta has a copy: %s", left)
	}
}
