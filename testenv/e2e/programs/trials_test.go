package programs

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
	workerapi "drover/worker/api"
)

// awaitTrial returns a workload once its newest point has a trial with that result, from after a time.
func awaitTrial(t *testing.T, s *fixture.Cluster, name string, state workerapi.TrialState, after time.Time) api.Workload {
	t.Helper()
	return s.AwaitWorkload(t, name, "its trial has "+string(state), func(w api.Workload) bool {
		return w.Newest != nil && w.Newest.Trial.State == state && w.Newest.Trial.Time.After(after)
	})
}

// clerkService does not start while its pid file exists, and notes each start.
const clerkService = `mkdir -p /run/clerk /srv/clerk; cat >/usr/local/bin/clerk <<'END'
#!/bin/sh -eC
mkdir -p /run/clerk; echo $$ >/run/clerk/master.pid; echo start >>/srv/clerk/starts
exec sleep 100000
END
chmod +x /usr/local/bin/clerk
printf '%s\n' [Service] ExecStart=/usr/local/bin/clerk [Install] WantedBy=multi-user.target >/etc/systemd/system/clerk.service
systemctl -q enable --now clerk
`

// A file in /run/lock belongs to its host, so a point that has one open dumps, and cannot be restored elsewhere.
const (
	holdHostsFile = `globals().update(held=open("/run/lock/hosts"))`
	dropHostsFile = `held.close()`
)

func TestAPointThatCannotBeRestoredIsReportedAndItsSetStartsOnItsFiles(t *testing.T) {
	s := startDesk(t)
	on(t, s.Alpha, clerkService+"touch /run/lock/hosts")
	soon(t, s.Alpha, "test -s /srv/clerk/starts")
	s.Do(t, "adopt", "clerk", "--unit", "clerk", "--host", "alpha", "--volume", "/run/clerk", "--volume", "/srv/clerk")
	s.Do(t, "label", "service", "desk", api.SetLabel+"=office")
	s.Do(t, "label", "service", "clerk", api.SetLabel+"=office")
	s.VouchForRecoveryKey(t)
	if said := s.Do(t, "protect", "desk", "--every", "1s"); !strings.Contains(said, "passed at") {
		t.Errorf("protect does not report the trial: %s", said)
	}
	if p := s.Points(t, "clerk").Points[0]; p.Trial != workerapi.TrialPassed {
		t.Errorf("the point is %+v", p)
	}
	on(t, s.Beta, "test ! -e /srv/clerk -a ! -e /run/clerk -a ! -e /opt/desk")

	t.Log("a point of another shape is tried, and one that fails is an error until a later one passes")
	askDesk(t, s.Alpha, holdHostsFile)
	if p := s.AwaitProblem(t, reason.PointUnrestorable, ""); p.Severity != api.HealthError || !strings.Contains(p.Text, "run/lock/hosts") {
		t.Errorf("health has %+v", p)
	}
	if said := s.Do(t, "list", "points", "desk"); !strings.Contains(said, "failed") {
		t.Errorf("the points are listed as\n%s", said)
	}
	if a := s.Ask(t, "protect", "desk"); !a.Is(errs.Failed) || !strings.Contains(a.Complaint, "desk is protected, but") {
		t.Errorf("protect does not report the failed trial: %s", a)
	}
	askDesk(t, s.Alpha, dropHostsFile)
	s.AwaitNoProblem(t, reason.PointUnrestorable, "")

	t.Log("a recovery from such a point starts both on their files")
	askDesk(t, s.Alpha, `sql("insert into t values (2)"), `+holdHostsFile)
	s.AwaitProblem(t, reason.PointUnrestorable, "")
	powerOff(t, s.Alpha)
	said := s.Do(t, "recover", "clerk", "--off", "alpha", "--reason", "a test has switched it off")
	for _, said := range []string{said, s.Do(t, "show", "clerk"), s.Do(t, "show", "desk")} {
		if !strings.Contains(said, "could not be restored") || !strings.Contains(said, "run/lock/hosts") {
			t.Errorf("it does not say why it has started afresh: %s", said)
		}
	}
	s.AwaitState(t, "clerk", workload.Running)
	soon(t, s.Beta, `test "$(xargs </srv/clerk/starts)" = "start start" -a "$(pgrep -xf 'sleep 100000')" = "$(cat /run/clerk/master.pid)"`)
	if got := askDesk(t, s.Beta, `sql("select sum(n) from t")`); got != "[(3,)]" {
		t.Errorf("its table has %s", got)
	}
}

// listens has a socket and a file open in its directory.
const listens = `import os, socket, time
s = socket.socket(socket.AF_UNIX); s.bind("/common/socket"); s.listen()
log = open("/common/log", "a", 1)
time.sleep(100000)`

func TestATrialLeavesASharedVolumeAlone(t *testing.T) {
	s := newCluster(t)
	const facts = "stat -c '%n %i %s %Z' /srv/common /srv/common/*"
	on(t, s.Beta, `mkdir /srv/common; touch /srv/common/log; python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind("/srv/common/socket")'`)
	on(t, s.Alpha, "mkdir /srv/common")
	before := on(t, s.Beta, facts)
	s.Do(t, "run", "job", "--host", "alpha", "--volume", "/srv/common:/common:shared", "--", "python3", "-c", listens)
	soon(t, s.Alpha, "test -e /srv/common/log")
	s.Do(t, "protect", "job", "--every", "2s")
	first := awaitTrial(t, s, "job", workerapi.TrialPassed, time.Time{})
	if after := on(t, s.Beta, facts); after != before {
		t.Errorf("the trial has changed\n%s\ninto\n%s", before, after)
	}

	soon(t, s.Beta, "test ! -e /common") // its mount point

	t.Log("the next run has its own trial")
	on(t, s.Alpha, "rm /srv/common/socket")
	s.Do(t, "restart", "job")
	awaitTrial(t, s, "job", workerapi.TrialPassed, first.Newest.Trial.Time)
}

var triedFiles = flag.Int("tried-files", 2000, "how many small files the service has whose trial is measured")

func TestATrialNeedsNeitherAllFilesNorAllMemory(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, deskData+deskService+fmt.Sprintf(`python3 -c '
import os
for i in range(%d):
    os.makedirs(f"/opt/desk/lib/d{i // 100}", exist_ok=True); open(f"/opt/desk/lib/d{i // 100}/f{i}.py", "w").write("x" * 100)'
head -c 64M /dev/urandom >/opt/desk/table`, *triedFiles))
	askDesk(t, s.Alpha, `globals().update(table=open("/opt/desk/table"), one=open("/opt/desk/lib/d7/f707.py"), heap=os.urandom(256 << 20))`)
	s.Do(t, "adopt", "desk", "--unit", "desk", "--host", "alpha")
	s.Do(t, "protect", "desk", "--every", "1h")
	trial := awaitTrial(t, s, "desk", workerapi.TrialPassed, time.Time{}).Newest.Trial
	s.Do(t, "drill", "desk", "--command", "true")
	drill := fixture.Read(t, s, fixture.Of((*client.Client).Drills, "desk"))[0].Results[0]
	t.Logf("with %d files, a trial takes %s, and a drill's restore %s", *triedFiles, trial.Took, drill.Restored)
}
