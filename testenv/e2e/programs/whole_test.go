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
	s.do(t, "stop", "job")
	s.do(t, "recover", "job", "--to", "beta") // which has to fetch the point from alpha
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
		"/etc/systemd/system/counts.service.d/more.conf": "[Service]\nEnvironment=MORE=again\nWorkingDirectory=-/usr/share/counts\n",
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
	s.do(t, "drill", "counts")
	if left := on(t, s.beta, "ls -d /srv/counts /etc/default/counts 2>/dev/null || true; pgrep -f '[r]un.py' || true"); left != "" {
		t.Errorf("the drill has left on its host: %s", left)
	}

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

	for _, m := range s.Workers {
		on(t, m, "mkdir /usr/share/counts")
	}
	s.do(t, "restart", "counts")
	soon(t, s.beta, `test "$(uniq -c /srv/counts/starts | xargs)" = '2 started again'`)
	if version := versionOf(t, s.beta, countsCommand); version != "v3" {
		t.Errorf("after a restart it has the library %s", version)
	}

	t.Log("its processes cannot be restored where their directory is missing, but it can start on its files")
	s.do(t, "protect", "counts", "--every", "1h")
	s.newestPoint(t, "counts")
	s.do(t, "stop", "counts")
	on(t, s.alpha, "rmdir /usr/share/counts")
	on(t, s.beta, "echo lost >> /srv/counts/starts")
	if said := s.ask(t, "recover", "counts"); said.code == 0 || !strings.Contains(said.complaint, "drover recover counts --files-only") {
		t.Fatalf("the recovery says: %s%s", said.out, said.complaint)
	}
	s.do(t, "recover", "counts", "--files-only")
	soon(t, s.alpha, `test "$(uniq -c /srv/counts/starts | xargs)" = '3 started again'`)
	if w := s.awaitState(t, "counts", workload.Running); w.Owner != "alpha" || !w.Recovery.FilesOnly {
		t.Errorf("it is on %s, after %+v", w.Owner, w.Recovery)
	}
}

func TestAContainerIsDrilledRecoveredAndRestored(t *testing.T) {
	s := containerStage(t, true)
	on(t, s.alpha, `echo secret | podman secret create key -
		podman run -d --name db --secret key --restart on-failure:7 --log-driver k8s-file -p 7000:6379 -v data:/data`+redisInImage+`
		podman exec db sh -c 'rm -r /etc/issue /etc/skel; mkdir /etc/skel; echo layer > /new; echo volume > /data/f; echo shm > /dev/shm/f'`)
	soon(t, s.alpha, "podman exec db redis-cli config set maxclients 77 | grep -q OK")
	const files, memory = "echo /etc/issue* /etc/skel/.[a-z]*; cat /new /data/f /run/secrets/key", "; cat /dev/shm/f; redis-cli config get maxclients"
	want := on(t, s.alpha, "podman exec db sh -c '"+files+memory+"'")
	has := func(m *cluster.Member, script, want string) {
		t.Helper()
		if got := on(t, m, "podman exec db sh -c '"+script+"'"); got != want {
			t.Errorf("on %s it has %q, not %q", m.Name, got, want)
		}
		awaitPolicy(t, m, "{on-failure 7}")
	}
	s.do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha")
	s.do(t, "protect", "db", "--every", "1h", "--tcp", "7000", "--command", "/bin/cat /new /data/f /dev/shm/f /run/secrets/key")
	s.newestPoint(t, "db")
	on(t, s.alpha, "systemd-tmpfiles --boot --create --remove --dry-run /etc/tmpfiles.d/drover-*.conf 2>&1 | grep -q winsz/README")
	if said := s.ask(t, "drill", "db"); said.code != 0 {
		t.Errorf("the drill fails: %s%s", said.out, said.complaint)
	}
	hasNoContainer(t, s.beta)

	s.do(t, "stop", "db")
	s.do(t, "recover", "db")
	has(s.beta, files+memory, want)
	s.newestPoint(t, "db")

	s.do(t, "checkpoint", "db", "--dir", "/srv/db")
	s.do(t, "stop", "db")
	if said := s.ask(t, "restore", "db", "--host", "beta", "--dir", "/srv/db"); said.code != 0 {
		t.Errorf("the restore fails: %s%s", said.out, said.complaint)
	} else {
		has(s.beta, files+memory, want)
		s.newestPoint(t, "db")
		s.do(t, "stop", "db")
	}

	s.do(t, "recover", "db", "--files-only")
	has(s.alpha, files, strings.Join(strings.Split(want, "\n")[:4], "\n"))
}
