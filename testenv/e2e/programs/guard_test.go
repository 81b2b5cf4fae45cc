package programs

import (
	"strings"
	"sync"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// skipsStart fails unless a start of the unit succeeds, and starts nothing.
func skipsStart(t *testing.T, m *cluster.Member, unit string) {
	t.Helper()
	if state := on(t, m, "systemctl start "+unit+"; systemctl show -P ActiveState "+unit); state != "inactive" && state != "failed" {
		t.Fatalf("%s has started a second %s, which is %s:\n%s", m.Name, unit, state, on(t, m, "systemctl status "+unit+"; systemctl cat "+unit+"; ps -e -o pid,cgroup:60,args"))
	}
}

// awaitFailedRepair returns once health says that a repair has failed, in those words. For "" it waits until none has.
func awaitFailedRepair(t *testing.T, s *fixture.Cluster, words string) {
	t.Helper()
	fixture.Await(t, s, "the failed repair in health is: "+words, (*client.Client).Health, func(h api.Health) bool {
		failed := fixture.Problems(h, reason.RepairFailed, "")
		if words == "" {
			return len(failed) == 0
		}
		return len(failed) == 1 && strings.Contains(failed[0].Text, words)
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
	s := podmanCluster(t, true)
	on(t, s.Alpha, "echo 20000 > /proc/sys/kernel/ns_last_pid; systemctl -q enable --now nginx")
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha")
	s.LeaveClients(t, "web")
	s.Move(t, "web", "beta")

	t.Log("neither its package, nor a timer, nor a socket starts it where it has left")
	on(t, s.Alpha, upgradeNginx)
	on(t, s.Alpha, `cd /run/systemd/system
		printf '[Timer]\nOnActiveSec=1ms\nAccuracySec=1ms\n' > nginx.timer; printf '[Socket]\nListenStream=127.0.0.1:81\n' > nginx.socket
		systemctl daemon-reload`)
	for _, trigger := range []string{"systemctl start nginx.timer", "systemctl start nginx.socket; nc -z 127.0.0.1 81"} {
		const asked = "systemctl show -P ConditionTimestampMonotonic nginx"
		before := on(t, s.Alpha, asked)
		on(t, s.Alpha, trigger)
		soon(t, s.Alpha, "test $("+asked+") != "+before)
		on(t, s.Alpha, "systemctl stop nginx.timer nginx.socket; test $(systemctl show -P ActiveState nginx) = inactive")
	}

	t.Log("its drop-in is put back")
	for _, damage := range []string{"systemctl revert nginx 2>&1", "sed -i /^Condition/d " + nginxDropIn + "; systemctl daemon-reload"} {
		on(t, s.Alpha, damage)
		soon(t, s.Alpha, nginxIsDisarmed)
		skipsStart(t, s.Alpha, "nginx")
	}

	t.Log("those of an earlier release are brought up to date")
	const forgotten = "/etc/systemd/system/postgresql@17-main.service.d/zz-drover.conf"
	on(t, s.Alpha, `systemctl stop drover-worker; sed -i s/^Condition/Assert/ `+nginxDropIn+`
		mkdir $(dirname `+forgotten+`); sed s/nginx/postgresql@17-main/ `+nginxDropIn+` > `+forgotten+`
		systemctl daemon-reload; if systemctl start nginx 2>&1; then exit 1; fi; systemctl start drover-worker`)
	soon(t, s.Alpha, nginxIsDisarmed)
	on(t, s.Alpha, upgradeNginx+"; dpkg-reconfigure -f noninteractive postgresql-17 2>&1")
	skipsStart(t, s.Alpha, "postgresql@17-main")

	t.Log("what cannot be repaired is reported, until its cause has gone")
	for _, c := range []struct{ damage, words, cure string }{
		{`printf '[Unit]\nConditionPathExists=\n' > ` + nginxDropIns + "/zzz.conf; systemctl daemon-reload", "resets its conditions",
			"cd " + nginxDropIns + "; mv zzz.conf local.conf; systemctl daemon-reload"},
		{"mount -t tmpfs -o ro none " + nginxDropIns, "read-only file system", "umount " + nginxDropIns},
		{"systemctl stop drover-worker; mkdir /var/lib/nginx; rm -r " + nginxDropIns + "; systemctl daemon-reload; systemctl start nginx drover-worker", "may be a second copy",
			"systemctl stop nginx"},
	} {
		on(t, s.Alpha, c.damage)
		awaitFailedRepair(t, s, c.words)
		on(t, s.Alpha, c.cure)
		awaitFailedRepair(t, s, "")
		skipsStart(t, s.Alpha, "nginx")
	}

	t.Log("so it is with a protected service, whose next boot must start nothing")
	s.Do(t, "protect", "web", "--every", "1h", "--to", "alpha")
	newestPoint(t, s, "web")
	on(t, s.Beta, "systemctl revert nginx 2>&1")
	soon(t, s.Beta, "systemctl show nginx -P DropInPaths | grep -q zz-drover-protected.conf")
	on(t, s.Beta, "systemctl stop drover-worker; systemctl stop nginx; rm /run/drover-nginx.service.this-boot\n"+upgradeNginx+"; systemctl start drover-worker")
	soon(t, s.Beta, "systemctl is-active drover-worker")

	t.Log("and with a container")
	on(t, s.Alpha, "podman run -d --name db --stop-timeout 0 --log-driver k8s-file small redis-server")
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha")
	s.Do(t, "protect", "db", "--every", "1h", "--to", "beta")
	newestPoint(t, s, "db")
	pin := "/etc/tmpfiles.d/drover-" + on(t, s.Alpha, "podman inspect db -f '{{.Id}}'") + ".conf"
	on(t, s.Alpha, "cp "+pin+" /tmp/pin; rm "+pin)
	soon(t, s.Alpha, "cmp /tmp/pin "+pin)
	s.Do(t, "stop", "db")
	bar := on(t, s.Alpha, "podman inspect db -f '{{.StaticDir}}'") + "/winsz"
	on(t, s.Alpha, "rm -r "+bar)
	soon(t, s.Alpha, "test -e "+bar+"/README")
	on(t, s.Alpha, "! podman start db")

	t.Log("a unit that was rearmed stays so")
	s.Do(t, "rm", "--force", "web")
	s.Do(t, "rearm", "nginx", "--host", "alpha", "--old-data")
	on(t, s.Alpha, "rm -r "+bar) // its repair shows that the worker has checked since
	soon(t, s.Alpha, "test -e "+bar+"/README")
	on(t, s.Alpha, "systemctl start nginx; systemctl is-active nginx")
	awaitFailedRepair(t, s, "")
}

func TestAContainerThatIsBeingStoppedIsNotReleasedWithItsBlock(t *testing.T) {
	s := podmanCluster(t, false)
	on(t, s.Alpha, "podman run -d --name db --restart always --network none --log-driver k8s-file small sleep 100000") // it ignores SIGTERM
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha")
	var stop sync.WaitGroup
	defer stop.Wait()
	stop.Go(func() {
		if a := s.Ask(t, "stop", "db", "--signal", "TERM", "--grace", "1m"); a.Code != 0 {
			t.Errorf("the stop: %+v", a)
		}
	})
	soon(t, s.Alpha, "test -e $(podman inspect db -f '{{.StaticDir}}')/winsz/README")
	s.Refuses(t, errs.Conflict, []string{"is being stopped"}, "release", "db")
	on(t, s.Alpha, "kill -9 $(podman inspect db -f '{{.State.Pid}}')")
	stop.Wait()
	s.Do(t, "release", "db")
	on(t, s.Alpha, `podman start db; [ $(podman inspect db -f '{{.HostConfig.RestartPolicy.Name}}') = always ]; podman rm -f -t 0 db`)
}
