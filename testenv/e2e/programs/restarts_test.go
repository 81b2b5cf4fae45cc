package programs

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/release"
)

// ownPids gives each boot of each host a range of pids that no other has had, because an adopted tree needs its pids free
// on a target. The counter is in /boot, which stays with its host.
const ownPids = `cat > /etc/systemd/system/own-pids.service <<'END'
[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
ExecStart=sh -c 'n=$$(($$(cat /boot/own-pids) + 30000)); echo $$n > /boot/own-pids; echo $$n > /proc/sys/kernel/ns_last_pid'
[Install]
WantedBy=sysinit.target
END
systemctl -q enable --now own-pids`

// serviceCluster is a cluster whose three workers have systemd, and have each run the script.
func serviceCluster(t *testing.T, script string) *fixture.Cluster {
	return serviceClusterOf(t, "", script)
}

// serviceClusterOf is serviceCluster with another build of drover.
func serviceClusterOf(t *testing.T, drover, script string) *fixture.Cluster {
	t.Helper()
	s := newClusterOf(t, cluster.Options{Drover: drover, Systemd: true, Workers: []string{"alpha", "beta", "gamma"}})
	for i, m := range s.Workers {
		fixture.Check(t, os.WriteFile(m.Path("/boot/own-pids"), []byte(strconv.Itoa(i*10000)), 0o644))
		on(t, m, ownPids+"\n"+script)
	}
	return s
}

// shop is a redis that syncs each write, listens only at its own address, and has a directory that each start makes anew.
const (
	shopAddress = "10.77.0.61"
	shopUnit    = `cat > /etc/systemd/system/shop.service <<END
[Service]
ExecStart=redis-server --protected-mode no --bind ` + shopAddress + ` --dir /var/lib/shop --appendonly yes --appendfsync always
StateDirectory=shop
RuntimeDirectory=shop
Restart=on-failure
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload`
)

func askShop(t *testing.T, s *fixture.Cluster, args ...string) string {
	t.Helper()
	said, _ := s.Client.Run(t.Context(), append([]string{"timeout", "5", "redis-cli", "-h", shopAddress}, args...)...)
	return strings.TrimSpace(said)
}

// adoptShop starts shop on alpha, where it alone is enabled, and adopts it.
func adoptShop(t *testing.T, s *fixture.Cluster) api.Workload {
	t.Helper()
	on(t, s.Alpha, "ip addr add "+shopAddress+"/24 dev eth0; systemctl -q enable --now shop")
	hosttest.Eventually(t, "shop answers", func() bool { return askShop(t, s, "set", "orders", "1") == "OK" })
	s.Do(t, "adopt", "shop", "--unit", "shop", "--host", "alpha", "--address", shopAddress+"/24")
	return s.Workload(t, "shop")
}

// awaitNext returns a workload once it runs as another tree than in was, and fails unless that one has ended so.
func awaitNext(t *testing.T, s *fixture.Cluster, was api.Workload, cause workload.Cause) (w api.Workload) {
	t.Helper()
	w = s.AwaitWorkload(t, was.Name, was.Name+" has another tree", func(w api.Workload) bool {
		return w.Status.State == workload.Running && w.Restarts > was.Restarts && w.Status.Pid != 0 && w.Status.Pid != was.Status.Pid
	})
	if w.Status.Last.Cause != cause {
		t.Errorf("the tree before %s, want %s", w.Status.Last, cause)
	}
	return w
}

// awaitCause returns a workload once it has ended so, and nothing is about to start it.
func awaitCause(t *testing.T, s *fixture.Cluster, name string, cause workload.Cause) api.Workload {
	t.Helper()
	return s.AwaitWorkload(t, name, name+" has ended: "+string(cause), func(w api.Workload) bool {
		return w.Status.End != nil && w.Status.End.Cause == cause && !w.Status.End.Restarting
	})
}

// awaitPoint returns once a workload has a restore point from after the call.
func awaitPoint(t *testing.T, s *fixture.Cluster, name string) {
	t.Helper()
	asked := time.Now()
	s.AwaitWorkload(t, name, name+" has a new restore point", func(w api.Workload) bool {
		return w.Newest != nil && w.Newest.Time.After(asked)
	})
}

// shutDown returns once systemd has taken a host down.
func shutDown(t *testing.T, m *cluster.Member) {
	t.Helper()
	_, _ = m.Run(t.Context(), "systemctl", "poweroff") // it may not return
	hosttest.Eventually(t, m.Name+" is off", func() bool { return !m.Up() })
}

func TestAServiceOutlastsItsTrees(t *testing.T) {
	// After the boot, the worker finds systemd waiting to repeat a start that has failed for want of the address.
	s := serviceCluster(t, strings.Replace(shopUnit, "Restart=on-failure", "Restart=on-failure\nRestartSec=2", 1))
	w := adoptShop(t, s)
	on(t, s.Alpha, "systemctl restart shop")
	awaitNext(t, s, w, workload.Restarted)
	s.Do(t, "health")

	s.Move(t, "shop", "beta")
	w = s.Workload(t, "shop")
	askShop(t, s, "set", "orders", "2")
	on(t, s.Beta, "systemctl stop drover-worker; systemctl kill -s KILL shop; systemctl start drover-worker")
	w = awaitNext(t, s, w, workload.Crashed)
	if len(fixture.Problems(s.Health(t), reason.WorkloadRestarted, "shop")) == 0 {
		t.Error("health says nothing of the crash")
	}

	on(t, s.Beta, "systemctl stop shop")
	if end := awaitCause(t, s, "shop", workload.StoppedBy).Status.End; end.By != "systemd" {
		t.Errorf("it %s", end)
	}
	s.Do(t, "start", "shop")
	w = awaitNext(t, s, w, workload.StoppedBy)

	// It was enabled on alpha only, and its address was never in beta's configuration.
	powerOff(t, s.Beta)
	powerOn(t, s.Beta)
	awaitNext(t, s, w, workload.HostDown)
	hosttest.Eventually(t, "it has its data", func() bool { return askShop(t, s, "get", "orders") == "2" })
	s.Move(t, "shop", "gamma")

	pid := on(t, s.Workers[2], "systemctl show -P MainPID shop")
	s.Do(t, "release", "shop")
	if now := on(t, s.Workers[2], "systemctl show -P MainPID shop"); now != pid || askShop(t, s, "get", "orders") != "2" {
		t.Errorf("released, it is process %s and was %s", now, pid)
	}
	s.Do(t, "doctor", "--unit", "shop", "--host", "gamma", "--to", "alpha", "--address", shopAddress+"/24")
	powerOff(t, s.Alpha)
	powerOn(t, s.Alpha)
	skipsStart(t, s.Alpha, "shop")
	hosttest.Eventually(t, "alpha says what data it has", func() bool {
		a := s.Ask(t, "rearm", "shop", "--host", "alpha")
		return a.Is(errs.Refused) && strings.Contains(a.Out+a.Complaint, "/var/lib/shop")
	})
	s.Do(t, "rearm", "shop", "--host", "alpha", "--old-data")
	on(t, s.Alpha, "! systemctl show -P DropInPaths shop | grep drover")
}

func TestAProtectedServiceStartsOnItsOwnerAndNowhereElse(t *testing.T) {
	s := serviceCluster(t, shopUnit+"\nmkdir /etc/systemd/system/shop.service.d; printf '[Service]\\nRestartSec=20\\n' > /etc/systemd/system/shop.service.d/slow.conf; systemctl daemon-reload")
	w := adoptShop(t, s)
	s.Do(t, "protect", "shop", "--every", "1s", "--to", "beta")
	on(t, s.Alpha, "systemctl restart shop")
	w = awaitNext(t, s, w, workload.Restarted)
	awaitPoint(t, s, "shop")

	// While systemd waits to restart it, its end proves nothing.
	on(t, s.Alpha, "systemctl kill -s KILL shop")
	s.AwaitWorkload(t, "shop", "it is being restarted", func(w api.Workload) bool { return w.Status.End.Restarts() })
	s.Refuses(t, errs.Conflict, []string{"is being started"}, "recover", "shop")
	on(t, s.Alpha, "systemctl stop drover-worker")
	s.AwaitSilent(t, "alpha")
	s.Refuses(t, errs.Refused, []string{"may still run on alpha"}, "recover", "shop")
	on(t, s.Alpha, "systemctl restart shop; systemctl start drover-worker")
	w = awaitNext(t, s, w, workload.Crashed)

	// After a shutdown it starts on its own files, which are newer than any point.
	hosttest.Eventually(t, "it takes an order", func() bool { return askShop(t, s, "set", "orders", "2") == "OK" })
	shutDown(t, s.Alpha)
	powerOn(t, s.Alpha)
	awaitNext(t, s, w, workload.HostDown)
	hosttest.Eventually(t, "it has its data", func() bool { return askShop(t, s, "get", "orders") == "2" })
	awaitPoint(t, s, "shop")

	// Recovered, it is a service of its new host, which is pinned in turn.
	powerOff(t, s.Alpha)
	s.AwaitSilent(t, "alpha")
	s.Do(t, "recover", "shop", "--off", "alpha", "--reason", "power cut")
	w = s.Workload(t, "shop")
	hosttest.Eventually(t, "beta's systemd has it", func() bool {
		return on(t, s.Beta, "for p in MainPID UnitFileState; do systemctl show -P $p shop; done; ls /etc/systemd/system/shop.service.d") ==
			strconv.Itoa(w.Status.Pid)+"\nenabled\nslow.conf\nzz-drover-protected.conf"
	})
	powerOn(t, s.Alpha)
	skipsStart(t, s.Alpha, "shop")

	// Its lease holds the next tree too, and that tree's address.
	s.Do(t, "protect", "shop", "--auto", "--lease", "5s", "--to", "gamma")
	w = s.AwaitWorkload(t, "shop", "its lease is confirmed", func(w api.Workload) bool { return w.Lease != nil && w.Lease.Confirmed })
	on(t, s.Beta, "systemctl restart shop")
	w = awaitNext(t, s, w, workload.Restarted)
	awaitPoint(t, s, "shop")
	on(t, s.Beta, "ip route add blackhole "+strings.Split(s.Coordinators[0].Options.Address, "/")[0])
	s.AwaitWorkload(t, "shop", "it has failed over", func(now api.Workload) bool {
		return now.Owner == "gamma" && now.Status.State == workload.Running
	})
	on(t, s.Beta, "grep -q 'frozen 1' "+w.Status.Cgroup+"/cgroup.events")
	hosttest.Eventually(t, "it has its data", func() bool { return askShop(t, s, "get", "orders") == "2" })
}

func TestACommandIsRestartedByItsPolicy(t *testing.T) {
	s := newCluster(t)
	line := []string{
		"run", "shop", "--host", "alpha", "--restart", "on-failure", "--address", shopAddress + "/24", "--volume", "/srv/shop:/data", "--user", "redis",
		"--", "redis-server", "--protected-mode", "no", "--dir", "/data", "--appendonly", "yes", "--appendfsync", "always",
	}
	hasOrder := func() {
		t.Helper()
		hosttest.Eventually(t, "it has its data", func() bool { return askShop(t, s, "get", "orders") == "1" })
	}
	s.Do(t, line...)
	hosttest.Eventually(t, "it answers", func() bool { return askShop(t, s, "set", "orders", "1") == "OK" })
	logs := hosttest.Start(t, s.Coordinators[0].Host, "logs", drover, "logs", "-f", "shop")
	s.Move(t, "shop", "beta")
	s.Do(t, line...)

	w := s.Workload(t, "shop")
	on(t, s.Beta, "kill -KILL $(pidof redis-server)")
	w = awaitNext(t, s, w, workload.Crashed)
	hasOrder()
	s.Do(t, "restart", "shop")
	w = awaitNext(t, s, w, workload.Restarted)
	powerOff(t, s.Beta)
	powerOn(t, s.Beta)
	w = awaitNext(t, s, w, workload.HostDown)
	hasOrder()
	hosttest.Eventually(t, "the output of four trees was followed", func() bool { return strings.Count(logs.Log(), "Ready to accept") == 4 })

	s.Do(t, "update", "shop", "--restart", "always")
	if now := s.Workload(t, "shop"); now.Status.Pid != w.Status.Pid || now.Spec.Restart != workload.Always {
		t.Errorf("a new policy has restarted it, or is not set: %+v", now)
	}
	s.Refuses(t, errs.NotFound, []string{"/no/such is not on this host"}, "update", "shop", "--", "/no/such")
	if now := s.Workload(t, "shop"); now.Status.Pid != w.Status.Pid {
		t.Error("it was ended for a command that is not there")
	}
	failsAs(t, s, errs.Failed, []string{"started as before"}, "update", "shop", "--", "redis-server", "--no-such-option")
	hasOrder()
	s.Do(t, slices.Concat([]string{"update", "shop"}, line[slices.Index(line, "--"):], []string{"--databases", "3"})...)
	if hasOrder(); askShop(t, s, "config", "get", "databases") != "databases\n3" {
		t.Error("it does not run the new command")
	}
	s.Move(t, "shop", "alpha")

	s.Do(t, "update", "shop", "--restart", "no")
	on(t, s.Alpha, "kill -SEGV $(pidof redis-server)")
	awaitCause(t, s, "shop", workload.Crashed)
	if len(fixture.Problems(s.Health(t), reason.WorkloadCrashed, "shop")) == 0 {
		t.Error("health says nothing of the crash")
	}
	s.Do(t, "start", "shop")
	s.Move(t, "shop", "beta")
	s.Do(t, "stop", "shop")
	if end := awaitCause(t, s, "shop", workload.StoppedBy).Status.End; !strings.HasPrefix(end.By, "operator:") {
		t.Errorf("it %s", end)
	}

	s.Do(t, "rm", "shop")
	s.Refuses(t, errs.Refused, []string{"on beta", "/srv/shop"}, line...)
	s.Do(t, append(line[:2:2], line[4:]...)...)
	hasOrder()
}

func TestAContainerIsFollowedThroughRestartsAndReboots(t *testing.T) {
	s := podmanCluster(t, true)
	on(t, s.Alpha, "podman run -d --name db --restart always --ip 10.88.5.1 -p 6379:6379 -v data:/data small "+
		"redis-server --protected-mode no --dir /data --appendonly yes --appendfsync always")
	s.Do(t, "doctor", "--container", "podman:db", "--host", "alpha", "--to", "beta")
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--address", shopAddress+"/24")
	hosttest.Eventually(t, "it answers", func() bool { return askShop(t, s, "set", "orders", "1") == "OK" })
	w := s.Workload(t, "db")
	on(t, s.Alpha, "kill -KILL "+strconv.Itoa(w.Status.Pid))
	awaitNext(t, s, w, workload.Crashed)
	s.Move(t, "db", "beta")
	awaitPolicy(t, s.Beta, "{always 0}")

	w = s.Workload(t, "db")
	s.Do(t, "restart", "db")
	w = awaitNext(t, s, w, workload.Restarted)
	powerOff(t, s.Beta)
	powerOn(t, s.Beta)
	w = awaitNext(t, s, w, workload.HostDown)
	s.Do(t, "stop", "db")
	on(t, s.Beta, "! podman start db")
	s.Do(t, "start", "db")
	awaitNext(t, s, w, workload.StoppedBy)

	// podman is killed in a start, after its runtime has started the program: it never learns that the container runs.
	on(t, s.Beta, "podman stop db")
	awaitCause(t, s, "db", workload.StoppedBy)
	on(t, s.Beta, "podman init db; crun start $(podman inspect --format '{{.ID}}' db)")
	w = s.AwaitWorkload(t, "db", "it counts as running", func(w api.Workload) bool { return w.Status.State == workload.Running })
	s.Do(t, "restart", "db")
	awaitNext(t, s, w, workload.Restarted)
	s.Move(t, "db", "alpha")
	hosttest.Eventually(t, "it has its data", func() bool { return askShop(t, s, "get", "orders") == "1" })
}

// Release 0.2.0 is the last one whose workloads end with their trees.
func TestWorkloadsOfTheLastReleaseBecomeServices(t *testing.T) {
	old, err := release.Build(t.Context(), release.Commits[1], release.Drover)
	if err != nil {
		t.Fatal(err)
	}
	s := serviceClusterOf(t, old, shopUnit+"\nprintf '[Service]\\nExecStart=sleep 100000\\n' > /etc/systemd/system/idle.service; systemctl daemon-reload")
	adoptShop(t, s)
	on(t, s.Alpha, "systemctl start idle")
	s.Do(t, "adopt", "idle", "--unit", "idle", "--host", "alpha")
	s.Do(t, "protect", "idle", "--every", "1h", "--to", "beta")
	s.Do(t, "stop", "idle")
	s.Do(t, "recover", "idle")                                                              // beta's systemd knows nothing of it
	s.Do(t, "run", "job", "--host", "alpha", "--", "sh", "-c", "echo ran; sleep 3; exit 3") // it outlasts the watch of drover start
	on(t, s.Alpha, "systemctl stop shop")
	s.AwaitState(t, "shop", workload.Exited)
	s.AwaitState(t, "job", workload.Exited)
	on(t, s.Alpha, "ip addr replace "+shopAddress+"/24 dev eth0; systemctl start shop")

	for _, m := range slices.Concat(s.Coordinators, s.Workers) {
		fixture.Check(t, errors.Join(m.Install(program(t, "drover"), on(t, m, "command -v drover")), m.Restart(t.Context())))
	}
	awaitGo(t, s, "shop", "gamma")
	s.Move(t, "shop", "gamma")
	if got := askShop(t, s, "get", "orders"); got != "1" {
		t.Errorf("it has %q", got)
	}
	skipsStart(t, s.Beta, "idle")
	if end := awaitCause(t, s, "job", workload.Crashed).Status.End; end.Detail != "exit code 3" {
		t.Errorf("it %s", end)
	}
	s.Do(t, "start", "job")
	hosttest.Eventually(t, "its output is that of two runs", func() bool { return output(t, s, "job") == "ran\nran\n" })
}

// restartKeepsToItsData also checks that a new tree has its output held again.
func restartKeepsToItsData(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "shop", "--host", "alpha", "--restart", "always", "--address", shopAddress+"/24", "--volume", "/srv/shop:/data",
		"--", "redis-server", "--protected-mode", "no", "--dir", "/data")
	s.Do(t, "protect", "shop", "--every", "1s", "--hold-output")
	held := func(w api.Workload) bool {
		return w.Status.OutputHeld && w.Status.Points != nil && w.Status.Points.Covered
	}
	s.AwaitWorkload(t, "shop", "its output is held", held)
	s.Do(t, "restart", "shop")
	s.AwaitWorkload(t, "shop", "its output is held again", held)
	s.Do(t, "unprotect", "shop")

	w := s.Workload(t, "shop")
	on(t, s.Alpha, "mv /srv/shop /srv/elsewhere")
	s.Refuses(t, errs.Refused, []string{"/srv/shop is missing"}, "restart", "shop")
	on(t, s.Alpha, "kill -KILL $(pidof redis-server)")
	fixture.Await(t, s, "health names the volume that its restart lacks", (*client.Client).Health, func(h api.Health) bool {
		return slices.ContainsFunc(fixture.Problems(h, reason.WorkloadRestarted, "shop"), func(p api.Problem) bool { return strings.Contains(p.Text, "/srv/shop") })
	})
	on(t, s.Alpha, "mv -T /srv/elsewhere /srv/shop")
	awaitNext(t, s, w, workload.Crashed)
	s.Do(t, "rm", "--force", "shop")
}

func TestACrashIsAnErrorOnceAFailedRecoveryHasEndedItsRestarts(t *testing.T) {
	s := newCluster(t)
	s.Do(t, "run", "job", "--host", "alpha", "--restart", "on-failure", "--volume", "/srv/job:/data", "--",
		"sh", "-c", "until [ -e /data/broken ]; do sleep 0.2; done; exit 1")
	s.Do(t, "protect", "job", "--every", "1h")
	newestPoint(t, s, "job")
	s.Do(t, "run", "in-the-way", "--host", "beta", "--volume", "/srv/job:/data", "--", "sleep", "100000")
	on(t, s.Alpha, "touch /srv/job/broken")
	hosttest.Eventually(t, "a recovery between two restarts has failed", func() bool {
		s.Ask(t, "recover", "job", "--to", "beta")
		r := s.Workload(t, "job").Recovery
		return r != nil && r.Failed
	})
	s.AwaitProblem(t, reason.WorkloadCrashed, "job")
	on(t, s.Alpha, "rm /srv/job/broken")
	s.Do(t, "start", "job")
	s.AwaitState(t, "job", workload.Running)
	s.AwaitNoProblem(t, reason.WorkloadCrashed, "job")
}

func TestAServiceStartsAgainIfItsHostHasLostTheRecordOfAFailedStart(t *testing.T) {
	s := newCluster(t)
	s.Do(t, "run", "job", "--host", "alpha", "--restart", "on-failure", "--", "sleep", "100000")
	ceres := s.Coordinators[0]
	fixture.Check(t, ceres.Daemon.Kill(t.Context()))
	powerOff(t, s.Alpha)
	powerOn(t, s.Alpha)
	soon(t, s.Alpha, `grep -q '"asks": true' /var/lib/drover/workloads/job/record.json`)
	on(t, s.Alpha, "prlimit --fsize=0: --pid $(pgrep -of '^/usr/local/bin/drover worker')")
	fixture.Check(t, ceres.Restart(t.Context()))
	s.AwaitWorkload(t, "job", "its start has failed", func(w api.Workload) bool { return w.Status.End.Failed() && w.Status.End.Restarts() })
	powerOff(t, s.Alpha)
	powerOn(t, s.Alpha)
	s.AwaitState(t, "job", workload.Running)
}

func TestARestartIsNotAwaitedIfItsTreeWasStoppedWhileTheWorkerHung(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, `printf '[Service]\nExecStart=sleep 9999\nRestart=on-failure\nRestartSec=1h\n' >/etc/systemd/system/idle.service
		systemctl start idle`)
	s.Do(t, "adopt", "idle", "--unit", "idle", "--host", "alpha")
	on(t, s.Alpha, "systemctl kill -s KILL --kill-whom=main idle")
	s.AwaitWorkload(t, "idle", "it is being restarted", func(w api.Workload) bool { return w.Status.End.Restarts() })
	on(t, s.Alpha, `systemctl kill -s STOP --kill-whom=main drover-worker; systemctl restart idle; systemctl stop idle
		systemctl kill -s CONT --kill-whom=main drover-worker`)
	s.AwaitWorkload(t, "idle", "no restart is awaited", func(w api.Workload) bool { return w.Status.End != nil && !w.Status.End.Restarts() })
	s.Do(t, "start", "idle")
	s.AwaitState(t, "idle", workload.Running)
}
