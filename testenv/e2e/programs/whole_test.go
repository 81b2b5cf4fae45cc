package programs

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// upgrade replaces files by longer ones, as a package manager does.
func upgrade(t *testing.T, m *cluster.Member, version, files string) {
	t.Helper()
	on(t, m, hosttest.Upgrade(version, files))
}

// versionOf returns the end of the C library that the only process with that command line has mapped.
func versionOf(t *testing.T, m *cluster.Member, command string) string {
	t.Helper()
	return on(t, m, `pid=$(pgrep -xf '`+command+`'); tail -c 2 /proc/$pid/map_files/$(grep -m 1 libc.so /proc/$pid/maps | cut -d ' ' -f 1)`)
}

// newestPoint returns a workload's newest restore point once it is of the workload's epoch.
func newestPoint(t *testing.T, s *fixture.Cluster, name string) api.Point {
	t.Helper()
	epoch := s.Workload(t, name).Epoch
	return fixture.Await(t, s, name+" has a restore point", fixture.Of((*client.Client).Points, name), func(list api.PointList) bool {
		return len(list.Points) > 0 && list.Points[0].Epoch == epoch
	}).Points[0]
}

const upgraded = "/usr/lib/*/libc.so.6"

func TestPointsAndCheckpointsOfACommandOutliveUpgrades(t *testing.T) {
	const command = "/opt/mine/sleep 100000"
	s := newCluster(t)
	on(t, s.Alpha, "install -D /usr/bin/sleep /opt/mine/sleep; mkdir /srv/job; echo kept > /srv/job/file")
	upgrade(t, s.Alpha, "v1", upgraded)
	s.Do(t, append([]string{"run", "job", "--host", "alpha", "--volume", "/srv/job:/data", "--"}, strings.Fields(command)...)...)
	s.Do(t, "checkpoint", "job", "--dir", "/srv/before")
	upgrade(t, s.Alpha, "v2", upgraded)
	upgrade(t, s.Beta, "-v3", upgraded)

	s.Do(t, "protect", "job", "--every", "1s", "--command", "grep kept /data/file")
	first := newestPoint(t, s, "job")
	if !first.Contents.Whole {
		t.Errorf("the point is not whole: %+v", first.Contents)
	}
	points := s.AwaitWorkload(t, "job", "there is a second point", func(w api.Workload) bool {
		return w.Status.Points != nil && w.Status.Points.Newest.After(first.Time)
	}).Status.Points
	if points.Sent > 200_000 { // the C library alone has more, even compressed
		t.Errorf("a point of an idle tree takes %d bytes: its programs are sent again", points.Sent)
	}
	s.Do(t, "drill", "job")

	s.Do(t, "stop", "job")
	if said := s.Ask(t, "recover", "job"); said.Code != 0 || !strings.Contains(said.Complaint, "own copies") {
		t.Fatalf("the recovery says: %s%s", said.Out, said.Complaint)
	}
	if version := versionOf(t, s.Beta, command); version != "v1" || on(t, s.Beta, "tail -c 2 "+upgraded) != "v3" {
		t.Errorf("the recovered tree has the library %s, or the host no longer has its own", version)
	}
	newestPoint(t, s, "job")
	s.Do(t, "stop", "job")
	s.Do(t, "recover", "job", "--to", "beta") // which has to fetch the point from alpha
	s.Do(t, "unprotect", "job")
	s.Move(t, "job", "alpha")

	s.Do(t, "stop", "job")
	on(t, s.Alpha, "rm /opt/mine/sleep")
	s.Do(t, "restore", "job", "--host", "alpha", "--dir", "/srv/before")
	if version := versionOf(t, s.Alpha, command); version != "v1" {
		t.Errorf("the restored tree has the library %s", version)
	}
	s.Do(t, "stop", "job")
	on(t, s.Alpha, "printf x | dd conv=notrunc status=none seek=5000 bs=1 of=$(echo /srv/before/files/*/*-libc.so.6)")
	fails(t, s, []string{"libc.so.6"}, "restore", "job", "--host", "alpha", "--dir", "/srv/before")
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
		fixture.Check(t, os.WriteFile(m.Path(path), []byte(text), 0o644))
	}
	on(t, m, "systemctl daemon-reload; echo 20000 > /proc/sys/kernel/ns_last_pid; systemctl -q enable --now counts")
	soon(t, m, "ss -ltn | grep -q :7070")
}

func TestAServiceIsRecoveredOnAHostWithNewerLibrariesAndWithoutItsUnit(t *testing.T) {
	s := unitCluster(t)
	upgrade(t, s.Alpha, "v1", upgraded)
	startCounts(t, s.Alpha)
	upgrade(t, s.Alpha, "v2", "/usr/lib/*/libm.so.6")
	upgrade(t, s.Beta, "-v3", upgraded+" /usr/bin/python3.*[0-9]")
	s.Do(t, "adopt", "counts", "--unit", "counts", "--host", "alpha", "--volume", "/srv/counts")
	s.Do(t, "protect", "counts", "--every", "1h", "--tcp", "7070")
	newestPoint(t, s, "counts")
	s.Do(t, "drill", "counts")
	if left := on(t, s.Beta, "ls -d /srv/counts /etc/default/counts 2>/dev/null || true; pgrep -f '[r]un.py' || true"); left != "" {
		t.Errorf("the drill has left on its host: %s", left)
	}

	s.Do(t, "stop", "counts")
	s.Do(t, "recover", "counts")
	soon(t, s.Beta, "systemctl -q is-active counts")
	if version := versionOf(t, s.Beta, countsCommand); version != "v1" || on(t, s.Beta, "tail -c 2 "+upgraded) != "v3" {
		t.Errorf("the recovered service has the library %s, or the host no longer has its own", version)
	}
	if point := newestPoint(t, s, "counts"); !point.Contents.Whole {
		t.Errorf("the point of the recovered service is not whole: %+v", point.Contents)
	}
	s.Do(t, "stop", "counts")
	s.Do(t, "recover", "counts")
	s.Do(t, "unprotect", "counts")
	soon(t, s.Alpha, "systemctl -q is-active counts")
	upgrade(t, s.Alpha, "v4", upgraded)
	s.LeaveClients(t, "counts")
	s.Move(t, "counts", "beta")
	if version := versionOf(t, s.Beta, countsCommand); version != "v1" {
		t.Errorf("after another recovery and a move it has the library %s", version)
	}

	for _, m := range s.Workers {
		on(t, m, "mkdir /usr/share/counts")
	}
	s.Do(t, "restart", "counts")
	soon(t, s.Beta, `test "$(uniq -c /srv/counts/starts | xargs)" = '2 started again'`)
	if version := versionOf(t, s.Beta, countsCommand); version != "v3" {
		t.Errorf("after a restart it has the library %s", version)
	}

	t.Log("its processes cannot be restored where their directory is missing, but it can start on its files")
	s.Do(t, "decide", "beta", "--stay", "/usr/share/counts")
	s.Do(t, "protect", "counts", "--every", "1h")
	newestPoint(t, s, "counts")
	s.Do(t, "stop", "counts")
	on(t, s.Alpha, "rmdir /usr/share/counts")
	on(t, s.Beta, "echo lost >> /srv/counts/starts")
	if said := s.Do(t, "recover", "counts"); !strings.Contains(said, "its processes could not be restored") {
		t.Errorf("the recovery says: %s", said)
	}
	soon(t, s.Alpha, `test "$(uniq -c /srv/counts/starts | xargs)" = '3 started again'`)
	if w := s.AwaitState(t, "counts", workload.Running); w.Owner != "alpha" || !w.Recovery.FilesOnly {
		t.Errorf("it is on %s, after %+v", w.Owner, w.Recovery)
	}
}

func TestAContainerIsDrilledRecoveredAndRestored(t *testing.T) {
	s := podmanCluster(t, true)
	on(t, s.Alpha, `echo secret | podman secret create key -
		podman run -d --name db --secret key --restart on-failure:7 --log-driver k8s-file -p 7000:6379 -v data:/data`+redisInImage+`
		podman exec db sh -c 'rm -r /etc/issue /etc/skel; mkdir /etc/skel; echo layer > /new; echo volume > /data/f; echo shm > /dev/shm/f'`)
	soon(t, s.Alpha, "podman exec db redis-cli config set maxclients 77 | grep -q OK")
	const files, memory = "echo /etc/issue* /etc/skel/.[a-z]*; cat /new /data/f /run/secrets/key", "; cat /dev/shm/f; redis-cli config get maxclients"
	want := on(t, s.Alpha, "podman exec db sh -c '"+files+memory+"'")
	has := func(m *cluster.Member, script, want string) {
		t.Helper()
		if got := on(t, m, "podman exec db sh -c '"+script+"'"); got != want {
			t.Errorf("on %s it has %q, not %q", m.Name, got, want)
		}
		awaitPolicy(t, m, "{on-failure 7}")
	}
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha")
	s.Do(t, "protect", "db", "--every", "1h", "--tcp", "7000", "--command", "/bin/cat /new /data/f /dev/shm/f /run/secrets/key")
	newestPoint(t, s, "db")
	on(t, s.Alpha, "systemd-tmpfiles --boot --create --remove --dry-run /etc/tmpfiles.d/drover-*.conf 2>&1 | grep -q winsz/README")
	s.Do(t, "drill", "db")
	hasNoContainer(t, s.Beta)

	s.Do(t, "stop", "db")
	s.Do(t, "recover", "db")
	has(s.Beta, files+memory, want)
	newestPoint(t, s, "db")

	s.Do(t, "checkpoint", "db", "--dir", "/srv/db")
	s.Do(t, "stop", "db")
	s.Do(t, "restore", "db", "--host", "beta", "--dir", "/srv/db")
	has(s.Beta, files+memory, want)
	newestPoint(t, s, "db")
	s.Do(t, "stop", "db")

	s.Do(t, "recover", "db", "--files-only")
	has(s.Alpha, files, strings.Join(strings.Split(want, "\n")[:4], "\n"))
}

// podmanBehind puts a script before podman. It fails restores while /run/fail exists. While /run/slow exists, it delays
// the first question about a restored container, and renames that file to /run/asked.
const podmanBehind = `cat > /usr/local/bin/podman <<'END'
#!/bin/sh
case "$*" in
"container restore"*) [ ! -e /run/fail ] || exit 125;;
"container inspect"*) if redis-cli ping >/dev/null 2>&1 && mv /run/slow /run/asked 2>/dev/null; then sleep 5; fi;;
esac
exec /usr/bin/podman "$@"
END
chmod +x /usr/local/bin/podman`

func TestARestoreThatEndsEarlyLeavesAWayBackToTheContainer(t *testing.T) {
	s := podmanCluster(t, false)
	const create = "podman run -d --name db --network host -v data:/data" + redisInImage
	on(t, s.Alpha, create+"\n"+podmanBehind)
	soon(t, s.Alpha, "redis-cli set kept yes | grep -q OK")
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha")
	s.Do(t, "checkpoint", "db", "--dir", "/srv/db", "--final-state", "dead")
	restore := []string{"restore", "db", "--host", "alpha", "--dir", "/srv/db"}
	fail := func() {
		on(t, s.Alpha, "touch /run/fail")
		if advice := s.Refuses(t, errs.Failed, []string{"podman"}, restore...).Complaint; !strings.Contains(advice, "/set-aside-by-drover-") {
			t.Errorf("the advice is: %s", advice)
		}
		on(t, s.Alpha, "rm /run/fail")
		if advice := s.Refuses(t, errs.Failed, []string{"no container"}, "start", "db").Complaint; !strings.Contains(advice, "repeat a restore") {
			t.Errorf("the advice is: %s", advice)
		}
	}

	fail()
	on(t, s.Alpha, "touch /run/slow")
	o := openCommand(t, s, restore...)
	soon(t, s.Alpha, "test -e /run/asked")
	o.cmd.Process.Signal(os.Interrupt)
	o.endsWith(t, errs.Failed, "interrupted")
	s.AwaitState(t, "db", workload.Running)
	if got := on(t, s.Alpha, "podman exec db redis-cli get kept"); got != "yes" {
		t.Errorf("the restored container has %q", got)
	}

	s.Do(t, "stop", "db")
	fail()
	on(t, s.Alpha, create)
	s.AwaitState(t, "db", workload.Running)
}

// podman removes such a container when it ends. While drover blocks its starts, podman leaves the runtime's record of it.
func TestAContainerThatRemovesItselfIsRestoredAndLeavesNothing(t *testing.T) {
	s := podmanCluster(t, false)
	on(t, s.Alpha, "podman run -d --rm --name db --network none -v data:/data"+redisInImage)
	soon(t, s.Alpha, "podman exec db redis-cli set kept yes | grep -q OK")
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha")
	s.Do(t, "checkpoint", "db", "--dir", "/srv/db")
	s.Do(t, "stop", "db")
	soon(t, s.Alpha, "! podman container exists db")
	s.Do(t, "restore", "db", "--host", "alpha", "--dir", "/srv/db")
	if got := on(t, s.Alpha, "podman exec db redis-cli get kept"); got != "yes" {
		t.Errorf("the restored container has %q", got)
	}
	s.Do(t, "rm", "--force", "db")
	soon(t, s.Alpha, "! podman container exists db")
	hasNoContainer(t, s.Alpha)
}
