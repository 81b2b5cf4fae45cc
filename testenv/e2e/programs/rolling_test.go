package programs

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/migration"
	"drover/internal/workload"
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
	s := newStageOf(t, cluster.Options{Systemd: true})
	patch(t, s.alpha, "v1")
	patch(t, s.beta, "-v2") // the build id stays, so the size must differ
	const script = "echo 'sleep 100000 & wait' > /srv/loop; "
	on(t, s.beta, script+"echo 10000 > /proc/sys/kernel/ns_last_pid")
	on(t, s.alpha, script+"echo 20000 > /proc/sys/kernel/ns_last_pid; systemctl start nginx; setsid -f "+loopRoot+" </dev/null >/dev/null 2>&1")
	s.do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha")
	s.do(t, "adopt", "loop", "--pid", on(t, s.alpha, "pgrep -xf '"+loopRoot+"'"), "--host", "alpha")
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
		s.move(t, "web", to.Name)
		s.move(t, "loop", to.Name)
		have(to, "v1")
	}
	others := takePids(t, s.beta, s.pidsOf(t, "loop"))
	both(s.beta)
	patch(t, s.alpha, "v3")
	both(s.alpha)

	t.Log("a rollback leaves no copy behind")
	m, err := s.Migrate(t.Context(), func(m api.Migration) {
		if m.Phase == migration.Released {
			on(t, s.beta, "kill -9 $(pgrep -x nginx) 2>/dev/null || true")
		}
	}, "web", "beta", "--probation", "30s")
	if m.Phase != migration.RolledBack {
		t.Fatalf("the move has ended as %s: %v", m.Phase, err)
	}
	have(s.alpha, "v1")
	soon(t, s.beta, `test -z "$(find /var/lib/drover/workloads -name '*libc.so.6')"`)

	s.do(t, "checkpoint", "loop", "--dir", "/srv/saved", "--final-state", "dead")
	s.awaitState(t, "loop", workload.Exited)
	s.do(t, "restore", "loop", "--host", "alpha", "--dir", "/srv/saved")
	s.do(t, "protect", "web", "--every", "1h")
	s.newestPoint(t, "web")
	s.do(t, "stop", "web")
	s.do(t, "recover", "web")
	s.do(t, "unprotect", "web")
	s.move(t, "loop", "beta")
	have(s.beta, "v1")
	others.areUntouched(t)

	w := s.workload(t, "web")
	on(t, s.beta, "systemctl reload nginx; systemctl restart nginx")
	s.awaitNext(t, w, workload.Restarted)
	if version := versionOf(t, s.beta, nginxMaster); version != "v2" {
		t.Errorf("after a restart it has the library %s", version)
	}
	patch(t, s.beta, "v4")
	s.move(t, "web", "alpha")
	if version := versionOf(t, s.alpha, nginxMaster); version != "v2" || !strings.Contains(on(t, s.alpha, "tail -c 2 "+upgraded), "v3") {
		t.Errorf("after an upgrade beneath it and a move it has the library %s, or the host has lost its own", version)
	}
}
