package programs

import (
	"strings"
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/cluster"
)

// The processes of the trees below that never end.
const (
	loopRoot    = "/usr/bin/dash /srv/loop"
	nginxMaster = "nginx: master.*"
)

// patch gives a host a new C library, loader, shell and nginx.
func patch(t *testing.T, m *cluster.Member, version string) {
	t.Helper()
	upgrade(t, m, version, upgraded+" /usr/lib/*/ld-linux*.so.? /usr/bin/dash /usr/sbin/nginx")
}

func TestAdoptedTreesOutliveARollingUpgrade(t *testing.T) {
	s := unitCluster(t)
	patch(t, s.Alpha, "v1")
	patch(t, s.Beta, "-v2") // the build id stays, so the size must differ
	const script = "echo 'sleep 100000 & wait' > /srv/loop; "
	on(t, s.Beta, script+"echo 10000 > /proc/sys/kernel/ns_last_pid")
	on(t, s.Alpha, script+"echo 20000 > /proc/sys/kernel/ns_last_pid; systemctl start nginx; setsid -f "+loopRoot+" </dev/null >/dev/null 2>&1")
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha")
	s.LeaveClients(t, "web")
	s.Do(t, "adopt", "loop", "--pid", on(t, s.Alpha, "pgrep -xf '"+loopRoot+"'"), "--host", "alpha")
	have := func(m *cluster.Member, version string) {
		t.Helper()
		if web, loop := versionOf(t, m, nginxMaster), versionOf(t, m, loopRoot); web != version || loop != version {
			t.Fatalf("on %s they have the libraries %s and %s, not %s", m.Name, web, loop, version)
		}
		soon(t, m, "systemctl -q is-active nginx")
		soon(t, m, `test -z "$(find /var/lib/drover/workloads -name '*libc.so.6')"`)
	}
	both := func(to *cluster.Member) {
		t.Helper()
		s.Move(t, "web", to.Name)
		s.Move(t, "loop", to.Name)
		have(to, "v1")
	}
	others := takePids(t, s.Beta, pidsOf(t, s, "loop"))
	both(s.Beta)
	patch(t, s.Alpha, "v3")
	both(s.Alpha)

	t.Log("a rollback leaves no copy behind")
	failsProbation(t, s, "web", s.Beta, func() { on(t, s.Beta, "kill -9 $(pgrep -x nginx) 2>/dev/null || true") })
	have(s.Alpha, "v1")
	soon(t, s.Beta, `test -z "$(find /var/lib/drover/workloads -name '*libc.so.6')"`)

	s.Do(t, "checkpoint", "loop", "--dir", "/srv/saved", "--final-state", "dead")
	s.AwaitState(t, "loop", workload.Exited)
	s.Do(t, "restore", "loop", "--host", "alpha", "--dir", "/srv/saved")
	s.Do(t, "protect", "web", "--every", "1h")
	newestPoint(t, s, "web")
	s.Do(t, "stop", "web")
	s.Do(t, "recover", "web")
	s.Do(t, "unprotect", "web")
	s.Move(t, "loop", "beta")
	have(s.Beta, "v1")
	others.areUntouched(t)

	w := s.Workload(t, "web")
	on(t, s.Beta, "systemctl reload nginx; systemctl restart nginx")
	awaitNext(t, s, w, workload.Restarted)
	if version := versionOf(t, s.Beta, nginxMaster); version != "v2" {
		t.Errorf("after a restart it has the library %s", version)
	}
	patch(t, s.Beta, "v4")
	s.Move(t, "web", "alpha")
	if version := versionOf(t, s.Alpha, nginxMaster); version != "v2" || !strings.Contains(on(t, s.Alpha, "tail -c 2 "+upgraded), "v3") {
		t.Errorf("after an upgrade beneath it and a move it has the library %s, or the host has lost its own", version)
	}
}

func TestAProgramThatWasBuiltByHandStartsOnTheNextHostToo(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, "printf mine >>/usr/sbin/nginx; systemctl start nginx")
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha")
	s.LeaveClients(t, "web")
	s.Move(t, "web", "beta")
	if got := on(t, s.Beta, "systemctl restart nginx; tail -c 4 /proc/$(cat /run/nginx.pid)/exe"); got != "mine" {
		t.Errorf("after a restart its program ends in %q", got)
	}
}
