package programs

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/reason"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// skipsStart fails unless a start of the unit succeeds, and starts nothing.
func skipsStart(t *testing.T, m *cluster.Member, unit string) {
	t.Helper()
	if state := on(t, m, "systemctl start "+unit+"; systemctl show -P ActiveState "+unit); state != "inactive" && state != "failed" {
		t.Fatalf("%s has started a second %s, which is %s", m.Name, unit, state)
	}
}

// awaitProblem returns once health says that a repair has failed, in those words. For "" it waits until none has.
func (s *stage) awaitProblem(t *testing.T, words string) {
	t.Helper()
	hosttest.Eventually(t, "the failed repair in health is: "+words, func() bool {
		var health api.Health
		if err := json.Unmarshal([]byte(s.ask(t, "health", "--json").out), &health); err != nil {
			return false
		}
		failed := slices.DeleteFunc(health.Checks, func(c api.Check) bool { return c.Code != reason.RepairFailed })
		if words == "" {
			return len(failed) == 0
		}
		return len(failed) == 1 && failed[0].Count == 1 && strings.Contains(failed[0].Problems[0].Text, words)
	})
}

const (
	nginxDropIns = "/etc/systemd/system/nginx.service.d"
	nginxDropIn  = nginxDropIns + "/zz-drover.conf"
	// nginxIsDisarmed succeeds once the drop-in is whole, and systemd has read it.
	nginxIsDisarmed = "grep -q '^Condition.*=!' " + nginxDropIn + " && systemctl show nginx -P ExecStop,NeedDaemonReload | xargs | grep -qx no"
	// upgradeNginx runs the scripts of nginx's packages, as each upgrade does.
	upgradeNginx = "dpkg-reconfigure -f noninteractive nginx-common nginx 2>&1; test $(systemctl show -P ActiveState nginx) = inactive"
)

func TestWhatKeepsAServiceFromStartingLetsPackagesBeAndIsRepaired(t *testing.T) {
	s := containerStage(t, true)
	on(t, s.alpha, "echo 20000 > /proc/sys/kernel/ns_last_pid; systemctl -q enable --now nginx")
	s.do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha")
	s.move(t, "web", "beta")

	t.Log("neither its package, nor a timer, nor a socket starts it where it has left")
	on(t, s.alpha, upgradeNginx)
	on(t, s.alpha, `cd /run/systemd/system
		printf '[Timer]\nOnActiveSec=1ms\nAccuracySec=1ms\n' > nginx.timer; printf '[Socket]\nListenStream=127.0.0.1:81\n' > nginx.socket
		systemctl daemon-reload`)
	for _, trigger := range []string{"systemctl start nginx.timer", "systemctl start nginx.socket; nc -z 127.0.0.1 81"} {
		const asked = "systemctl show -P ConditionTimestampMonotonic nginx"
		before := on(t, s.alpha, asked)
		on(t, s.alpha, trigger)
		soon(t, s.alpha, "test $("+asked+") != "+before)
		on(t, s.alpha, "systemctl stop nginx.timer nginx.socket; test $(systemctl show -P ActiveState nginx) = inactive")
	}

	t.Log("its drop-in is put back")
	for _, damage := range []string{"systemctl revert nginx 2>&1", "sed -i /^Condition/d " + nginxDropIn + "; systemctl daemon-reload"} {
		on(t, s.alpha, damage)
		soon(t, s.alpha, nginxIsDisarmed)
		skipsStart(t, s.alpha, "nginx")
	}

	t.Log("those of an earlier release are brought up to date")
	const forgotten = "/etc/systemd/system/postgresql@17-main.service.d/zz-drover.conf"
	on(t, s.alpha, `systemctl stop drover-worker; sed -i s/^Condition/Assert/ `+nginxDropIn+`
		mkdir $(dirname `+forgotten+`); sed s/nginx/postgresql@17-main/ `+nginxDropIn+` > `+forgotten+`
		systemctl daemon-reload; if systemctl start nginx 2>&1; then exit 1; fi; systemctl start drover-worker`)
	soon(t, s.alpha, nginxIsDisarmed)
	on(t, s.alpha, upgradeNginx+"; dpkg-reconfigure -f noninteractive postgresql-17 2>&1")
	skipsStart(t, s.alpha, "postgresql@17-main")

	t.Log("what cannot be repaired is reported, until its cause has gone")
	for _, c := range []struct{ damage, words, cure string }{
		{`printf '[Unit]\nConditionPathExists=\n' > ` + nginxDropIns + "/zzz.conf; systemctl daemon-reload", "resets its conditions",
			"cd " + nginxDropIns + "; mv zzz.conf local.conf; systemctl daemon-reload"},
		{"mount -t tmpfs -o ro none " + nginxDropIns, "read-only file system", "umount " + nginxDropIns},
		{"systemctl stop drover-worker; rm -r " + nginxDropIns + "; systemctl daemon-reload; systemctl start nginx drover-worker", "may be a second copy",
			"systemctl stop nginx"},
	} {
		on(t, s.alpha, c.damage)
		s.awaitProblem(t, c.words)
		on(t, s.alpha, c.cure)
		s.awaitProblem(t, "")
		skipsStart(t, s.alpha, "nginx")
	}

	t.Log("so it is with a protected service, whose next boot must start nothing")
	s.do(t, "protect", "web", "--every", "1h", "--to", "alpha")
	s.newestPoint(t, "web")
	on(t, s.beta, "systemctl revert nginx 2>&1")
	soon(t, s.beta, "systemctl show nginx -P DropInPaths | grep -q zz-drover-protected.conf")
	on(t, s.beta, "systemctl stop drover-worker; systemctl stop nginx; rm /run/drover-nginx.service.this-boot\n"+upgradeNginx+"; systemctl start drover-worker")
	soon(t, s.beta, "systemctl is-active drover-worker")

	t.Log("and with a container")
	on(t, s.alpha, "podman run -d --name db --stop-timeout 0 --log-driver k8s-file small redis-server")
	s.do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha")
	s.do(t, "protect", "db", "--every", "1h", "--to", "beta")
	s.newestPoint(t, "db")
	pin := "/etc/tmpfiles.d/drover-" + on(t, s.alpha, "podman inspect db -f '{{.Id}}'") + ".conf"
	on(t, s.alpha, "cp "+pin+" /tmp/pin; rm "+pin)
	soon(t, s.alpha, "cmp /tmp/pin "+pin)
	s.do(t, "stop", "db")
	bar := on(t, s.alpha, "podman inspect db -f '{{.StaticDir}}'") + "/winsz"
	on(t, s.alpha, "rm -r "+bar)
	soon(t, s.alpha, "test -e "+bar+"/README")
	on(t, s.alpha, "! podman start db")

	t.Log("a unit that was rearmed stays so")
	s.do(t, "rm", "--force", "web")
	s.do(t, "rearm", "nginx", "--host", "alpha", "--old-data")
	on(t, s.alpha, "rm -r "+bar) // its repair shows that the worker has checked since
	soon(t, s.alpha, "test -e "+bar+"/README")
	on(t, s.alpha, "systemctl start nginx; systemctl is-active nginx")
	s.awaitProblem(t, "")
}
