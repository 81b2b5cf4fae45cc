package programs

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// upgrade replaces files by longer ones, as a package manager does.
func upgrade(t *testing.T, m *cluster.Member, version, files string) {
	t.Helper()
	on(t, m, `for f in `+files+`; do cp -p $f $f.new; printf %s `+version+` >> $f.new; mv $f.new $f; done`)
}

// versionOf returns the end of the C library that the only process with that command line has mapped.
func versionOf(t *testing.T, m *cluster.Member, command string) string {
	t.Helper()
	return on(t, m, `pid=$(pgrep -xf '`+command+`'); tail -c 2 /proc/$pid/map_files/$(grep -m 1 libc.so /proc/$pid/maps | cut -d ' ' -f 1)`)
}

// newestPoint returns a workload's newest restore point once it is of the workload's epoch.
func (s *stage) newestPoint(t *testing.T, name string) (newest api.Point) {
	t.Helper()
	epoch := s.workload(t, name).Epoch
	hosttest.Eventually(t, name+" has a restore point", func() bool {
		var list api.PointList
		if s.JSON(t.Context(), &list, "points", name) == nil && len(list.Points) > 0 {
			newest = list.Points[0]
		}
		return newest.Epoch == epoch
	})
	return newest
}

const upgraded = "/usr/lib/*/libc.so.6"

func TestPointsAndCheckpointsOfACommandOutliveUpgrades(t *testing.T) {
	const command = "/opt/mine/sleep 100000"
	s := newStage(t)
	on(t, s.alpha, "install -D /usr/bin/sleep /opt/mine/sleep; mkdir /srv/job; echo kept > /srv/job/file")
	upgrade(t, s.alpha, "v1", upgraded)
	s.do(t, append([]string{"run", "job", "--host", "alpha", "--volume", "/srv/job:/data", "--"}, strings.Fields(command)...)...)
	s.do(t, "checkpoint", "job", "--dir", "/srv/before")
	upgrade(t, s.alpha, "v2", upgraded)
	upgrade(t, s.beta, "-v3", upgraded)

	s.do(t, "protect", "job", "--every", "1s", "--command", "grep kept /data/file")
	first := s.newestPoint(t, "job")
	if !first.Contents.Whole {
		t.Errorf("the point is not whole: %+v", first.Contents)
	}
	var points *workload.Points
	hosttest.Eventually(t, "there is a second point", func() bool {
		points = s.workload(t, "job").Status.Points
		return points != nil && points.Newest.After(first.Time)
	})
	if points.Sent > 200_000 { // the C library alone has more, even compressed
		t.Errorf("a point of an idle tree takes %d bytes: its programs are sent again", points.Sent)
	}
	s.do(t, "drill", "job")

	s.do(t, "stop", "job")
	if said := s.ask(t, "recover", "job"); said.code != 0 || !strings.Contains(said.complaint, "own copies") {
		t.Fatalf("the recovery says: %s%s", said.out, said.complaint)
	}
	if version := versionOf(t, s.beta, command); version != "v1" || on(t, s.beta, "tail -c 2 "+upgraded) != "v3" {
		t.Errorf("the recovered tree has the library %s, or the host no longer has its own", version)
	}
	s.newestPoint(t, "job")
	s.do(t, "unprotect", "job")
	s.move(t, "job", "alpha")

	s.do(t, "stop", "job")
	on(t, s.alpha, "rm /opt/mine/sleep")
	s.do(t, "restore", "job", "--host", "alpha", "--dir", "/srv/before")
	if version := versionOf(t, s.alpha, command); version != "v1" {
		t.Errorf("the restored tree has the library %s", version)
	}
	s.do(t, "stop", "job")
	on(t, s.alpha, "printf x | dd conv=notrunc status=none seek=5000 bs=1 of=$(echo /srv/before/files/*/*-libc.so.6)")
	if said := s.ask(t, "restore", "job", "--host", "alpha", "--dir", "/srv/before"); said.code == 0 || !strings.Contains(said.complaint, "libc.so.6") {
		t.Errorf("a checkpoint with a changed library: %s%s", said.out, said.complaint)
	}
}

// countsProgram is a service that answers on a port, and counts its starts in its directory.
const countsProgram = `import os, socket
with open("/srv/counts/starts", "a") as starts:
    print(os.environ["WORD"], os.environ["MORE"], file=starts)
door = socket.create_server(("", 7070))
while True:
    door.accept()[0].close()
    with open("/srv/counts/visits", "a") as visits:
        print("visit", file=visits)
`

const countsCommand = "/usr/bin/python3 /srv/counts/run.py"

// startCounts starts that service on a host.
func startCounts(t *testing.T, m *cluster.Member) {
	t.Helper()
	on(t, m, "mkdir -p /srv/counts /etc/systemd/system/counts.service.d")
	for path, text := range map[string]string{
		"/srv/counts/run.py":  countsProgram,
		"/etc/default/counts": "WORD=started\n",
		"/etc/systemd/system/counts.service": fmt.Sprintf(
			"[Service]\nEnvironmentFile=/etc/default/counts\nExecStart=%s\n[Install]\nWantedBy=multi-user.target\n", countsCommand),
		"/etc/systemd/system/counts.service.d/more.conf": "[Service]\nEnvironment=MORE=again\n",
	} {
		if err := os.WriteFile(m.Path(path), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	on(t, m, "systemctl daemon-reload; echo 20000 > /proc/sys/kernel/ns_last_pid; systemctl -q enable --now counts")
	soon(t, m, "ss -ltn | grep -q :7070")
}

func TestAServiceIsRecoveredOnAHostWithNewerLibrariesAndWithoutItsUnit(t *testing.T) {
	s := newStageOf(t, cluster.Options{Systemd: true})
	upgrade(t, s.alpha, "v1", upgraded)
	startCounts(t, s.alpha)
	upgrade(t, s.alpha, "v2", "/usr/lib/*/libm.so.6")
	upgrade(t, s.beta, "-v3", upgraded+" /usr/bin/python3.*[0-9]")
	s.do(t, "adopt", "counts", "--unit", "counts", "--host", "alpha", "--volume", "/srv/counts")
	s.do(t, "protect", "counts", "--every", "1h", "--tcp", "7070")
	s.newestPoint(t, "counts")
	//DRILL

	s.do(t, "stop", "counts")
	s.do(t, "recover", "counts")
	soon(t, s.beta, "systemctl -q is-active counts")
	if version := versionOf(t, s.beta, countsCommand); version != "v1" || on(t, s.beta, "tail -c 2 "+upgraded) != "v3" {
		t.Errorf("the recovered service has the library %s, or the host no longer has its own", version)
	}
	if point := s.newestPoint(t, "counts"); !point.Contents.Whole {
		t.Errorf("the point of the recovered service is not whole: %+v", point.Contents)
	}
	s.do(t, "stop", "counts")
	s.do(t, "recover", "counts")
	s.do(t, "unprotect", "counts")
	soon(t, s.alpha, "systemctl -q is-active counts")
	upgrade(t, s.alpha, "v4", upgraded)
	s.move(t, "counts", "beta")
	if version := versionOf(t, s.beta, countsCommand); version != "v1" {
		t.Errorf("after another recovery and a move it has the library %s", version)
	}

	s.do(t, "restart", "counts")
	soon(t, s.beta, `test "$(uniq -c /srv/counts/starts | xargs)" = '2 started again'`)
	if version := versionOf(t, s.beta, countsCommand); version != "v3" {
		t.Errorf("after a restart it has the library %s", version)
	}
	//FILES
}
