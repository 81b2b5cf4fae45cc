package programs

import (
	"strings"
	"testing"

	"drover/internal/errs"
)

// tallyService keeps its state beside its code, and has no file open for long. At SIGTERM it saves as many bytes as
// /run/tally.size says.
const tallyService = `mkdir /opt/tally; echo 5 >/run/tally.size; cat >/opt/tally/app.py <<'END'
import os, signal, sys
here = os.path.dirname(__file__)
own = here + "/" + sys.argv[1]
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
os.makedirs(own, exist_ok=True)
n = len(os.listdir(own))
while not signal.sigtimedwait([signal.SIGTERM], 0.2):
    n += 1
    open(f"{own}/{n}", "w").close()
open(here + "/saved", "w").write("x" * int(open("/run/tally.size").read()))
END
printf '%s\n' [Service] 'ExecStart=python3 /opt/tally/app.py n' >/etc/systemd/system/tally.service
printf '%s\n' [Service] 'ExecStart=python3 /opt/tally/app.py m' >/etc/systemd/system/twin.service
`

// hasNoGap checks the numbered files of tally and its twin.
const hasNoGap = `for dir in /opt/tally/?; do ls $dir | sort -n | awk '$1 != NR { print "entry", NR, "is missing"; exit 1 }' || exit; done`

func TestWhatAServiceWritesBesideItsCodeMovesAlong(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, tallyService+"systemctl start tally")
	on(t, s.Beta, tallyService)
	soon(t, s.Alpha, "test -e /opt/tally/n/1")
	s.Do(t, "adopt", "tally", "--unit", "tally", "--host", "alpha")

	s.Move(t, "tally", "beta")
	on(t, s.Beta, hasNoGap)

	s.Move(t, "tally", "alpha", "--mode", "cold")
	on(t, s.Alpha, "grep -x xxxxx /opt/tally/saved; "+hasNoGap)

	on(t, s.Alpha, "echo 5000000 >/run/tally.size")
	s.Move(t, "tally", "beta", "--mode", "cold")
	on(t, s.Beta, "test $(stat -c %s /opt/tally/saved) = 5000000; systemctl is-active tally; "+hasNoGap)
}

func TestServicesThatWriteIntoOneDirectoryOfCodeKeepTheirFiles(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, tallyService+"systemctl start tally twin")
	on(t, s.Beta, tallyService)
	soon(t, s.Alpha, "test -e /opt/tally/n/2 -a -e /opt/tally/m/2")
	for _, name := range []string{"tally", "twin"} {
		s.Do(t, "adopt", name, "--unit", name, "--host", "alpha")
	}
	s.Do(t, "drain", "alpha", "--to", "beta", "--probation", "500ms")
	on(t, s.Beta, "systemctl is-active tally && systemctl is-active twin && "+hasNoGap)

	t.Log("a target on which another service uses the directory is refused")
	s.Do(t, "uncordon", "alpha")
	on(t, s.Alpha, "echo '# its own' >>/opt/tally/app.py\n"+onlyUnit("third", "[Service]", "ExecStart=python3 /opt/tally/app.py i")+"systemctl start third")
	soon(t, s.Alpha, "test -e /opt/tally/i/1")
	if a := s.Ask(t, "migrate", "tally", "--with", "twin", "--to", "alpha"); !a.Is(errs.Refused) || !hasAll(a.String(), "/opt/tally/app.py", "third.service") {
		t.Fatalf("they would replace the files of a running program: %s", a)
	}

	on(t, s.Alpha, "systemctl stop third")
	s.Move(t, "twin", "alpha", "--with", "tally")
	on(t, s.Alpha, hasNoGap)
}

func TestASandboxNeedsItsWritableSettingsOnTheTarget(t *testing.T) {
	s := unitCluster(t)
	const unit = `printf '%s\n' [Service] User=daemon ProtectSystem=strict ReadWritePaths=/etc/kiosk 'ExecStart=sleep 1d' >/etc/systemd/system/kiosk.service; `
	on(t, s.Alpha, unit+"install -d -o daemon -m 700 /etc/kiosk; echo 1 >/etc/kiosk/state; systemctl start kiosk")
	on(t, s.Beta, unit)
	s.Do(t, "adopt", "kiosk", "--unit", "kiosk", "--host", "alpha")
	if a := s.Ask(t, "doctor", "kiosk", "--to", "beta"); !a.Is(errs.Refused) || !hasAll(a.String(), "needs /etc/kiosk") {
		t.Fatalf("systemd could not make its sandbox on beta: %s", a)
	}
	on(t, s.Beta, "mkdir /etc/kiosk")
	s.Move(t, "kiosk", "beta")
	on(t, s.Beta, "test $(stat -c %U:%a /etc/kiosk) = daemon:700 -a -s /etc/kiosk/state")
}

// A failed restore raises the epoch of alpha's old copy above that of the point.
func TestARecoveryBringsStartFilesToAFormerHostOnWhichARestoreFailed(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, tillService+"systemctl start till")
	on(t, s.Beta, tillService)
	s.Do(t, "adopt", "till", "--unit", "till", "--host", "alpha")
	s.Do(t, "protect", "till", "--every", "1h", "--to", "beta")
	s.Do(t, "stop", "till")
	s.Do(t, "recover", "till")
	on(t, s.Beta, "echo V=2 >/etc/default/till")
	s.Do(t, "protect", "till", "--every", "1h", "--to", "alpha")
	s.Do(t, "stop", "till")
	if a := s.Ask(t, "restore", "till", "--host", "alpha", "--dir", "/var/empty"); !strings.Contains(a.Complaint, "restore till on alpha") {
		t.Fatalf("alpha has not refused a restore without a checkpoint: %s", a)
	}
	s.Do(t, "recover", "till")
	on(t, s.Alpha, "grep V=2 /etc/default/till")
	soon(t, s.Alpha, "systemctl is-active till")
}
