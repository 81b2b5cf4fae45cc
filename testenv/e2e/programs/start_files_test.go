package programs

import (
	"strings"
	"testing"
)

// tallyService keeps its state beside its code, and has no file open for long. It runs as root, so nothing shows that
// the directory needs a volume. At SIGTERM it saves as many bytes as /run/tally.size says.
const tallyService = `mkdir /opt/tally; echo 5 >/run/tally.size; cat >/opt/tally/app.py <<'END'
import os, signal
here = os.path.dirname(__file__)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
os.makedirs(here + "/n", exist_ok=True)
n = len(os.listdir(here + "/n"))
while not signal.sigtimedwait([signal.SIGTERM], 0.1):
    n += 1
    os.symlink("x", f"{here}/n/{n}")
open(here + "/saved", "w").write("x" * int(open("/run/tally.size").read()))
END
printf '%s\n' [Service] 'ExecStart=python3 /opt/tally/app.py' >/etc/systemd/system/tally.service
`

func TestWhatAServiceWritesBesideItsCodeMovesAlong(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, tallyService+"systemctl start tally")
	on(t, s.Beta, tallyService)
	soon(t, s.Alpha, "test -L /opt/tally/n/1")
	s.Do(t, "adopt", "tally", "--unit", "tally", "--host", "alpha")
	const hasNoGap = `ls /opt/tally/n | sort -n | awk '$1 != NR { print "entry", NR, "is missing"; exit 1 }'`

	s.Move(t, "tally", "beta")
	on(t, s.Beta, hasNoGap)

	s.Move(t, "tally", "alpha", "--mode", "cold")
	on(t, s.Alpha, "grep -x xxxxx /opt/tally/saved; "+hasNoGap)

	t.Log("what outgrows the start files rolls the move back, and moves as the advised volume")
	const hasSavedMuch = "test $(stat -c %s /opt/tally/saved) = 5000000; systemctl is-active tally; "
	on(t, s.Alpha, "echo 5000000 >/run/tally.size")
	if a := s.Ask(t, "migrate", "tally", "--to", "beta", "--mode", "cold"); !strings.Contains(a.Complaint, "`drover update tally --volume /opt/tally`") {
		t.Fatalf("the move advises no volume: %s", a)
	}
	on(t, s.Alpha, hasSavedMuch+hasNoGap)
	s.Do(t, "update", "tally", "--volume", "/opt/tally")
	s.Move(t, "tally", "beta", "--mode", "cold")
	on(t, s.Beta, hasSavedMuch+hasNoGap)
}
