package programs

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// pidsOf returns the ids that the processes and threads of a workload have in its own view.
func pidsOf(t *testing.T, s *fixture.Cluster, name string) []string {
	t.Helper()
	w := s.Workload(t, name)
	owner := s.Member(t, w.Owner)
	const script = `cd /sys/fs/cgroup$(sed -n 's/^0:://p' /proc/$0/cgroup)
		for id in $(cat cgroup.threads); do awk '/^NSpid/ {print $NF}' /proc/$id/status 2>/dev/null; done; true`
	return strings.Fields(hosttest.Run(t, owner.Host, "sh", "-c", script, strconv.Itoa(w.Status.Pid)))
}

// strangers are processes that have taken pids. Nearly every signal would end them.
type strangers struct {
	on   *cluster.Member
	pids []string
}

// takePids starts a stranger with each of the pids that is free.
func takePids(t *testing.T, m *cluster.Member, pids []string) strangers {
	t.Helper()
	const script = `read -r last < /proc/sys/kernel/ns_last_pid
		for id; do
			until test -e /proc/$id; do
				echo $((id - 1)) > /proc/sys/kernel/ns_last_pid
				sleep 9999 <>/dev/null >&0 2>&0 &
				if test $! = $id; then echo $id; else kill $!; wait $!; fi
			done
		done
		echo $last > /proc/sys/kernel/ns_last_pid`
	said := hosttest.Run(t, m.Host, append([]string{"bash", "-c", "exec 2>/dev/null; " + script, "bash"}, pids...)...)
	all := strangers{m, strings.Fields(said)}
	t.Cleanup(func() { _, _ = m.Run(context.WithoutCancel(t.Context()), append([]string{"kill"}, all.pids...)...) })
	return all
}

// areUntouched fails if a stranger has got a signal.
func (s strangers) areUntouched(t *testing.T) {
	t.Helper()
	for _, pid := range s.pids {
		if state := on(t, s.on, "cut -d ' ' -f 2,3 /proc/"+pid+"/stat || true"); state != "(sleep) S" && state != "(sleep) R" {
			t.Fatalf("the stranger %s on %s is now %q", pid, s.on.Name, state)
		}
	}
}

// hasNoInit waits until a host has no pid namespace of drover's.
func hasNoInit(t *testing.T, m *cluster.Member) {
	t.Helper()
	soon(t, m, "! pgrep -f '^drover keeper init'")
}

func TestADrillPassesIfAPidIsTakenDuringItsRestore(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, "echo 25000 > /proc/sys/kernel/ns_last_pid; systemd-run -q -u idle -p StandardOutput=null -p StandardError=null sleep 9999")
	s.Do(t, "adopt", "idle", "--unit", "idle", "--host", "alpha")
	// A restore plans its pids, and then waits for its keeper, which stays frozen until the pid is taken.
	const keepers = "/sys/fs/cgroup/drover/_keepers"
	const takeLate = `until compgen -G '/run/drover/drills/*/keepers/*'; do sleep 0.05; done
		kill -STOP $0
		until echo $(($1 - 1)) > /proc/sys/kernel/ns_last_pid; sleep 9998 & test $! = $1; do kill $!; sleep 0.05; done
		kill -CONT $0; echo 0 > ` + keepers + `/cgroup.freeze; wait`
	fixture.Check(t, os.WriteFile(s.Beta.Path("/srv/take"), []byte(takeLate), 0o644))
	pid := pidsOf(t, s, "idle")[0]
	on(t, s.Beta, "mkdir -p "+keepers+"; echo 1 > "+keepers+"/cgroup.freeze")
	on(t, s.Beta, `systemd-run -q bash -c '. /srv/take' $(systemctl show -P MainPID drover-worker) `+pid)
	s.Do(t, "protect", "idle", "--every", "1h")
	newestPoint(t, s, "idle")
	s.Do(t, "drill", "idle")
	on(t, s.Beta, "grep -q 9998 /proc/"+pid+"/cmdline")
	hasNoInit(t, s.Beta)
}

func TestAServiceWhosePidsAreTakenLeadsNobodyToAStranger(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, "systemctl start nginx")
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha", "--address", "10.77.0.61/24")
	own := pidsOf(t, s, "web")
	obeys := func(m *cluster.Member) {
		t.Helper()
		pid := s.Workload(t, "web").Status.Pid
		soon(t, m, fmt.Sprintf("test $(systemctl show nginx -P MainPID) = %d && ! systemctl show nginx -P DropInPaths | grep -q zz-drover.conf", pid))
		if has := on(t, m, "cat /run/nginx.pid"); has != strconv.Itoa(pid) {
			t.Fatalf("the pid file has %s, and the root is %d", has, pid)
		}
		before := on(t, m, fmt.Sprintf("pgrep -o -P %d", pid))
		on(t, m, "systemctl reload nginx")
		soon(t, m, fmt.Sprintf("! test -e /proc/%s && pgrep -P %d", before, pid))
	}

	others := takePids(t, s.Beta, own)
	s.Move(t, "web", "beta")
	obeys(s.Beta)
	pid := strconv.Itoa(s.Workload(t, "web").Status.Pid)
	if seen := on(t, s.Beta, "nsenter -t "+pid+" -m -p cat /proc/"+own[0]+"/comm"); seen != "nginx" {
		t.Errorf("in its own /proc its pid is that of %q", seen)
	}
	t.Log("what the tree writes to its pid file is corrected")
	on(t, s.Beta, "echo "+own[0]+" > /run/nginx.new; mv /run/nginx.new /run/nginx.pid")
	soon(t, s.Beta, "grep -qx "+pid+" /run/nginx.pid")

	inside := "nsenter -t " + pid + " -m -p sh -c "
	on(t, s.Beta, "echo "+own[0]+" > /run/stranger.pid; "+inside+`'echo $0 > /run/other.pid
		cd /run; echo $0 > renamed.pid.new; mv renamed.pid.new renamed.pid
		cd /var/lib/nginx/body; echo $0 > pidfile; echo $0 > count' `+own[0])
	soon(t, s.Beta, "test $(cat /run/other.pid /run/renamed.pid /var/lib/nginx/body/pidfile | grep -cx "+pid+") = 3")
	on(t, s.Beta, "test $(cat /run/stranger.pid /var/lib/nginx/body/count | grep -cx "+own[0]+") = 2")

	t.Log("so is what it tells systemd")
	on(t, s.Beta, `mkdir -p /run/systemd/system/nginx.service.d; printf '[Service]\nNotifyAccess=all\n' > /run/systemd/system/nginx.service.d/tell.conf
		systemctl daemon-reload; echo $$ > /sys/fs/cgroup/system.slice/nginx.service/cgroup.procs
		NOTIFY_SOCKET=/run/systemd/notify nsenter -t `+pid+` -m -p systemd-notify --status told MAINPID=`+own[0])
	soon(t, s.Beta, `test "$(systemctl show nginx -p StatusText,MainPID | xargs)" = 'MainPID=`+pid+` StatusText=told'`)
	on(t, s.Beta, "rm -r /run/systemd/system/nginx.service.d/tell.conf; systemctl daemon-reload")

	t.Log("where its pids are free it has no namespace")
	on(t, s.Alpha, "echo 25000 > /proc/sys/kernel/ns_last_pid")
	s.Move(t, "web", "alpha")
	obeys(s.Alpha)
	on(t, s.Alpha, "grep -qx "+own[0]+" /var/lib/nginx/body/pidfile")
	hasNoInit(t, s.Beta)

	t.Log("it is drilled and recovered where they are taken")
	s.Do(t, "protect", "web", "--every", "1h")
	newestPoint(t, s, "web")
	s.Do(t, "drill", "web")
	hasNoInit(t, s.Beta)
	s.Do(t, "stop", "web")
	s.Do(t, "recover", "web")
	obeys(s.Beta)
	newestPoint(t, s, "web")

	t.Log("it outlasts the worker, and drover's care")
	fixture.Check(t, s.Beta.Restart(t.Context()))
	soon(t, s.Beta, "pgrep -f '^drover keeper init'")
	s.Do(t, "unprotect", "web")
	s.Insist(t, "release", "web")
	on(t, s.Beta, "test $(systemctl show nginx -P MainPID) = $(cat /run/nginx.pid)")
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "beta")
	obeys(s.Beta)

	t.Log("systemd sees how it ends")
	on(t, s.Beta, "systemctl kill -s SEGV --kill-whom=main nginx")
	soon(t, s.Beta, "test $(systemctl show nginx -P ExecMainStatus) = 11")
	hasNoInit(t, s.Beta)
	others.areUntouched(t)
}
