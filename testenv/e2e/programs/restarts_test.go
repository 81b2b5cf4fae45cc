package programs

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/reason"
	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/release"
)

// ownPids gives each boot of each host a range of pids that no other has had, because an adopted tree needs its pids free
// on a target.
const ownPids = `cat > /etc/systemd/system/own-pids.service <<'END'
[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
ExecStart=sh -c 'n=$$(($$(cat /var/lib/own-pids) + 30000)); echo $$n > /var/lib/own-pids; echo $$n > /proc/sys/kernel/ns_last_pid'
[Install]
WantedBy=sysinit.target
END
systemctl -q enable --now own-pids`

// serviceStage is a stage whose three workers have systemd, and have each run the script.
func serviceStage(t *testing.T, script string) *stage { return serviceStageOf(t, "", script) }

// serviceStageOf is serviceStage with another build of drover.
func serviceStageOf(t *testing.T, drover, script string) *stage {
	t.Helper()
	s := newStageOf(t, cluster.Options{Drover: drover, Systemd: true, Workers: []string{"alpha", "beta", "gamma"}})
	for i, m := range s.Workers {
		if err := os.WriteFile(m.Path("/var/lib/own-pids"), []byte(strconv.Itoa(i*10000)), 0o644); err != nil {
			t.Fatal(err)
		}
		on(t, m, ownPids+"\n"+script)
	}
	t.Cleanup(func() {
		for _, m := range s.Workers {
			if t.Failed() {
				t.Logf("--- the journal of %s\n%s", m.Name, m.Journal())
			}
		}
	})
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

func (s *stage) redis(t *testing.T, args ...string) string {
	t.Helper()
	said, _ := s.client.Run(t.Context(), append([]string{"timeout", "5", "redis-cli", "-h", shopAddress}, args...)...)
	return strings.TrimSpace(said)
}

// adoptShop starts shop on alpha, where it alone is enabled, and adopts it.
func (s *stage) adoptShop(t *testing.T) api.Workload {
	t.Helper()
	on(t, s.alpha, "ip addr add "+shopAddress+"/24 dev eth0; systemctl -q enable --now shop")
	hosttest.Eventually(t, "shop answers", func() bool { return s.redis(t, "set", "orders", "1") == "OK" })
	s.do(t, "adopt", "shop", "--unit", "shop", "--host", "alpha", "--address", shopAddress+"/24")
	return s.workload(t, "shop")
}

// awaitNext returns a workload once it runs as another tree than in was, and fails unless that one has ended so.
func (s *stage) awaitNext(t *testing.T, was api.Workload, cause workload.Cause) (w api.Workload) {
	t.Helper()
	hosttest.Eventually(t, was.Name+" has another tree", func() bool {
		w = s.workload(t, was.Name)
		return w.Status.State == workload.Running && w.Restarts > was.Restarts && w.Status.Pid != 0 && w.Status.Pid != was.Status.Pid
	})
	if w.Status.Last.Cause != cause {
		t.Errorf("the tree before %s, want %s", w.Status.Last, cause)
	}
	return w
}

// awaitEnd returns a workload once it has ended so, and nothing is about to start it.
func (s *stage) awaitEnd(t *testing.T, name string, cause workload.Cause) (w api.Workload) {
	t.Helper()
	hosttest.Eventually(t, name+" has ended: "+string(cause), func() bool {
		w = s.workload(t, name)
		return w.Status.End != nil && w.Status.End.Cause == cause && !w.Status.End.Restarting
	})
	return w
}

// awaitPoint returns once a workload has a restore point from after the call.
func (s *stage) awaitPoint(t *testing.T, name string) {
	t.Helper()
	asked := time.Now()
	hosttest.Eventually(t, name+" has a new restore point", func() bool {
		w := s.workload(t, name)
		return w.Newest != nil && w.Newest.Time.After(asked)
	})
}

func (s *stage) healthSays(t *testing.T, code string) bool {
	t.Helper()
	return strings.Contains(s.ask(t, "health", "--json").out, `"`+code+`"`)
}

func (s *stage) awaitSilent(t *testing.T, m *cluster.Member) {
	t.Helper()
	hosttest.Eventually(t, m.Name+" is silent", func() bool { return strings.Contains(s.do(t, "show", "host/"+m.Name, "--json"), `"silent"`) })
}

func powerOff(t *testing.T, m *cluster.Member) {
	t.Helper()
	if err := m.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func powerOn(t *testing.T, m *cluster.Member) {
	t.Helper()
	if err := m.PowerOn(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// shutDown returns once systemd has taken a host down.
func shutDown(t *testing.T, m *cluster.Member) {
	t.Helper()
	_, _ = m.Run(t.Context(), "systemctl", "poweroff") // it may not return
	hosttest.Eventually(t, m.Name+" is off", func() bool { return !m.Up() })
}

func TestAServiceOutlastsItsTrees(t *testing.T) {
	// After the boot, the worker finds systemd waiting to repeat a start that has failed for want of the address.
	s := serviceStage(t, strings.Replace(shopUnit, "Restart=on-failure", "Restart=on-failure\nRestartSec=2", 1))
	w := s.adoptShop(t)
	on(t, s.alpha, "systemctl restart shop")
	s.awaitNext(t, w, workload.Restarted)
	s.do(t, "health")

	s.move(t, "shop", "beta")
	w = s.workload(t, "shop")
	s.redis(t, "set", "orders", "2")
	on(t, s.beta, "systemctl stop drover-worker; systemctl kill -s KILL shop; systemctl start drover-worker")
	w = s.awaitNext(t, w, workload.Crashed)
	if !s.healthSays(t, reason.WorkloadRestarted) {
		t.Error("health says nothing of the crash")
	}

	on(t, s.beta, "systemctl stop shop")
	if end := s.awaitEnd(t, "shop", workload.StoppedBy).Status.End; end.By != "systemd" {
		t.Errorf("it %s", end)
	}
	s.do(t, "start", "shop")
	w = s.awaitNext(t, w, workload.StoppedBy)

	// It was enabled on alpha only, and its address was never in beta's configuration.
	powerOff(t, s.beta)
	powerOn(t, s.beta)
	s.awaitNext(t, w, workload.HostDown)
	hosttest.Eventually(t, "it has its data", func() bool { return s.redis(t, "get", "orders") == "2" })
	s.move(t, "shop", "gamma")

	pid := on(t, s.Workers[2], "systemctl show -P MainPID shop")
	s.do(t, "release", "shop")
	if now := on(t, s.Workers[2], "systemctl show -P MainPID shop"); now != pid || s.redis(t, "get", "orders") != "2" {
		t.Errorf("released, it is process %s and was %s", now, pid)
	}
	s.do(t, "doctor", "--unit", "shop", "--host", "gamma", "--to", "alpha", "--address", shopAddress+"/24")
	powerOff(t, s.alpha)
	powerOn(t, s.alpha)
	skipsStart(t, s.alpha, "shop")
	hosttest.Eventually(t, "alpha says what data it has", func() bool {
		a := s.ask(t, "rearm", "shop", "--host", "alpha")
		return a.code == errs.Refused.ExitCode() && strings.Contains(a.out+a.complaint, "/var/lib/shop")
	})
	s.do(t, "rearm", "shop", "--host", "alpha", "--old-data")
	on(t, s.alpha, "! systemctl show -P DropInPaths shop | grep drover")
}

func TestAProtectedServiceStartsOnItsOwnerAndNowhereElse(t *testing.T) {
	s := serviceStage(t, shopUnit+"\nmkdir /etc/systemd/system/shop.service.d; printf '[Service]\\nRestartSec=20\\n' > /etc/systemd/system/shop.service.d/slow.conf; systemctl daemon-reload")
	w := s.adoptShop(t)
	s.do(t, "protect", "shop", "--every", "1s", "--to", "beta")
	on(t, s.alpha, "systemctl restart shop")
	w = s.awaitNext(t, w, workload.Restarted)
	s.awaitPoint(t, "shop")

	// While systemd waits to restart it, its end proves nothing.
	on(t, s.alpha, "systemctl kill -s KILL shop")
	hosttest.Eventually(t, "it is being restarted", func() bool { return s.workload(t, "shop").Status.End.Restarts() })
	s.refuses(t, errs.Conflict, []string{"is being started"}, "recover", "shop")
	on(t, s.alpha, "systemctl stop drover-worker")
	s.awaitSilent(t, s.alpha)
	s.refuses(t, errs.Refused, []string{"may still run on alpha"}, "recover", "shop")
	on(t, s.alpha, "systemctl restart shop; systemctl start drover-worker")
	w = s.awaitNext(t, w, workload.Crashed)

	// After a shutdown it starts on its own files, which are newer than any point.
	hosttest.Eventually(t, "it takes an order", func() bool { return s.redis(t, "set", "orders", "2") == "OK" })
	shutDown(t, s.alpha)
	powerOn(t, s.alpha)
	s.awaitNext(t, w, workload.HostDown)
	hosttest.Eventually(t, "it has its data", func() bool { return s.redis(t, "get", "orders") == "2" })
	s.awaitPoint(t, "shop")

	// Recovered, it is a service of its new host, which is pinned in turn.
	powerOff(t, s.alpha)
	s.awaitSilent(t, s.alpha)
	s.do(t, "recover", "shop", "--off", "alpha", "--reason", "power cut")
	w = s.workload(t, "shop")
	hosttest.Eventually(t, "beta's systemd has it", func() bool {
		return on(t, s.beta, "for p in MainPID UnitFileState; do systemctl show -P $p shop; done; ls /etc/systemd/system/shop.service.d") ==
			strconv.Itoa(w.Status.Pid)+"\nenabled\nslow.conf\nzz-drover-protected.conf"
	})
	powerOn(t, s.alpha)
	skipsStart(t, s.alpha, "shop")

	// Its lease holds the next tree too, and that tree's address.
	s.do(t, "protect", "shop", "--auto", "--lease", "5s", "--to", "gamma")
	hosttest.Eventually(t, "its lease is confirmed", func() bool { w = s.workload(t, "shop"); return w.Lease != nil && w.Lease.Confirmed })
	on(t, s.beta, "systemctl restart shop")
	w = s.awaitNext(t, w, workload.Restarted)
	s.awaitPoint(t, "shop")
	on(t, s.beta, "ip route add blackhole "+strings.Split(s.Coordinators[0].Options.Address, "/")[0])
	hosttest.Eventually(t, "it has failed over", func() bool {
		now := s.workload(t, "shop")
		return now.Owner == "gamma" && now.Status.State == workload.Running
	})
	on(t, s.beta, "grep -q 'frozen 1' "+w.Status.Cgroup+"/cgroup.events")
	hosttest.Eventually(t, "it has its data", func() bool { return s.redis(t, "get", "orders") == "2" })
}

func TestACommandIsRestartedByItsPolicy(t *testing.T) {
	s := newStage(t)
	line := []string{
		"run", "shop", "--host", "alpha", "--restart", "on-failure", "--address", shopAddress + "/24", "--volume", "/srv/shop:/data", "--user", "redis",
		"--", "redis-server", "--protected-mode", "no", "--dir", "/data", "--appendonly", "yes", "--appendfsync", "always",
	}
	hasOrder := func() {
		t.Helper()
		hosttest.Eventually(t, "it has its data", func() bool { return s.redis(t, "get", "orders") == "1" })
	}
	s.do(t, line...)
	hosttest.Eventually(t, "it answers", func() bool { return s.redis(t, "set", "orders", "1") == "OK" })
	logs := hosttest.Start(t, s.Coordinators[0].Host, "logs", drover, "logs", "-f", "shop")
	s.move(t, "shop", "beta")
	s.do(t, line...)

	w := s.workload(t, "shop")
	on(t, s.beta, "kill -KILL $(pidof redis-server)")
	w = s.awaitNext(t, w, workload.Crashed)
	hasOrder()
	s.do(t, "restart", "shop")
	w = s.awaitNext(t, w, workload.Restarted)
	powerOff(t, s.beta)
	powerOn(t, s.beta)
	w = s.awaitNext(t, w, workload.HostDown)
	hasOrder()
	hosttest.Eventually(t, "the output of four trees was followed", func() bool { return strings.Count(logs.Log(), "Ready to accept") == 4 })

	s.do(t, "update", "shop", "--restart", "always")
	if now := s.workload(t, "shop"); now.Status.Pid != w.Status.Pid || now.Spec.Restart != workload.Always {
		t.Errorf("a new policy has restarted it, or is not set: %+v", now)
	}
	s.refuses(t, errs.NotFound, []string{"/no/such is not on this host"}, "update", "shop", "--", "/no/such")
	if now := s.workload(t, "shop"); now.Status.Pid != w.Status.Pid {
		t.Error("it was ended for a command that is not there")
	}
	if a := s.ask(t, "update", "shop", "--", "redis-server", "--no-such-option"); a.code == 0 || !strings.Contains(a.complaint, "started as before") {
		t.Errorf("a command that fails at once was taken: %+v", a)
	}
	hasOrder()
	s.do(t, slices.Concat([]string{"update", "shop"}, line[slices.Index(line, "--"):], []string{"--databases", "3"})...)
	if hasOrder(); s.redis(t, "config", "get", "databases") != "databases\n3" {
		t.Error("it does not run the new command")
	}
	s.move(t, "shop", "alpha")

	s.do(t, "update", "shop", "--restart", "no")
	on(t, s.alpha, "kill -SEGV $(pidof redis-server)")
	s.awaitEnd(t, "shop", workload.Crashed)
	if !s.healthSays(t, reason.WorkloadCrashed) {
		t.Error("health says nothing of the crash")
	}
	s.do(t, "start", "shop")
	s.move(t, "shop", "beta")
	s.do(t, "stop", "shop")
	if end := s.awaitEnd(t, "shop", workload.StoppedBy).Status.End; !strings.HasPrefix(end.By, "operator:") {
		t.Errorf("it %s", end)
	}

	s.do(t, "rm", "shop")
	s.refuses(t, errs.Refused, []string{"on beta", "/srv/shop"}, line...)
	s.do(t, append(line[:2:2], line[4:]...)...)
	hasOrder()
}

func TestAContainerIsFollowedThroughRestartsAndReboots(t *testing.T) {
	s := containerStage(t, true)
	on(t, s.alpha, "podman run -d --name db --restart always --ip 10.88.5.1 -p 6379:6379 -v data:/data small "+
		"redis-server --protected-mode no --dir /data --appendonly yes --appendfsync always")
	s.do(t, "doctor", "--container", "podman:db", "--host", "alpha", "--to", "beta")
	s.do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--address", shopAddress+"/24")
	hosttest.Eventually(t, "it answers", func() bool { return s.redis(t, "set", "orders", "1") == "OK" })
	w := s.workload(t, "db")
	on(t, s.alpha, "kill -KILL "+strconv.Itoa(w.Status.Pid))
	s.awaitNext(t, w, workload.Crashed)
	s.move(t, "db", "beta")
	awaitPolicy(t, s.beta, "{always 0}")

	w = s.workload(t, "db")
	s.do(t, "restart", "db")
	w = s.awaitNext(t, w, workload.Restarted)
	powerOff(t, s.beta)
	powerOn(t, s.beta)
	w = s.awaitNext(t, w, workload.HostDown)
	s.do(t, "stop", "db")
	on(t, s.beta, "! podman start db")
	s.do(t, "start", "db")
	s.awaitNext(t, w, workload.StoppedBy)

	// podman is killed in a start, after its runtime has started the program: it never learns that the container runs.
	on(t, s.beta, "podman stop db")
	s.awaitEnd(t, "db", workload.StoppedBy)
	on(t, s.beta, "podman init db; crun start $(podman inspect --format '{{.ID}}' db)")
	hosttest.Eventually(t, "it counts as running", func() bool { w = s.workload(t, "db"); return w.Status.State == workload.Running })
	s.do(t, "restart", "db")
	s.awaitNext(t, w, workload.Restarted)
	s.move(t, "db", "alpha")
	hosttest.Eventually(t, "it has its data", func() bool { return s.redis(t, "get", "orders") == "1" })
}

// keepsNewKindsFrom fails unless moves from alpha are refused beforehand that a host of the last release cannot take.
func (s *stage) keepsNewKindsFrom(t *testing.T, older *cluster.Member) {
	t.Helper()
	far, err := s.client.Listen(t.Context(), "tcp", "10.77.0.40:5432")
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	on(t, s.alpha, `systemd-run -q --unit plain sleep 100000; systemd-run -q --unit hard -p PrivateTmp=yes sleep 100000
		systemd-run -q --unit tied bash -c 'exec 3<>/dev/tcp/10.77.0.40/5432; exec sleep 100000'`)
	soon(t, s.alpha, "ss -Htn dst 10.77.0.40:5432 | grep ESTAB")
	for _, name := range []string{"plain", "hard", "tied"} {
		s.do(t, "adopt", name, "--unit", name, "--host", "alpha")
		defer s.do(t, "rm", "--force", name)
	}
	hosttest.Eventually(t, "a plain service could move", func() bool { return s.ask(t, "doctor", "plain", "--to", older.Name).code == 0 })
	for _, how := range [][]string{{"hard"}, {"tied", "--reset-connections"}, {"plain", "--with", "shop"}} {
		if said := s.ask(t, slices.Concat([]string{"migrate", "--to", older.Name}, how)...); said.code == 0 || !strings.Contains(said.complaint, "upgrade") {
			t.Errorf("the move of %s ends with %d: %s", how, said.code, said.complaint)
		} else {
			t.Log(said.complaint)
		}
	}
	takePids(t, older, s.pidsOf(t, "plain"))
	s.refuses(t, errs.Refused, []string{"taken here"}, "migrate", "plain", "--to", older.Name)
	if said := s.do(t, "migrations", "--json"); strings.Contains(said, older.Name) {
		t.Errorf("a move has begun: %s", said)
	}
}

// Release 0.2.0 is the last one whose workloads end with their trees.
func TestWorkloadsOfTheLastReleaseBecomeServices(t *testing.T) {
	old, err := release.Build(t.Context(), release.Commits[1], release.Drover)
	if err != nil {
		t.Fatal(err)
	}
	s := serviceStageOf(t, old, shopUnit+"\nprintf '[Service]\\nExecStart=sleep 100000\\n' > /etc/systemd/system/idle.service; systemctl daemon-reload")
	s.adoptShop(t)
	on(t, s.alpha, "systemctl start idle")
	s.do(t, "adopt", "idle", "--unit", "idle", "--host", "alpha")
	s.do(t, "protect", "idle", "--every", "1h", "--to", "beta")
	s.do(t, "stop", "idle")
	s.do(t, "recover", "idle") // beta's systemd knows nothing of it
	s.do(t, "run", "job", "--host", "alpha", "--", "sh", "-c", "echo ran; sleep 1; exit 3")
	on(t, s.alpha, "systemctl stop shop")
	s.awaitState(t, "shop", workload.Exited)
	s.awaitState(t, "job", workload.Exited)
	on(t, s.alpha, "ip addr replace "+shopAddress+"/24 dev eth0; systemctl start shop")

	for _, m := range slices.Concat(s.Coordinators, s.Workers) {
		if m.Name == "gamma" {
			hosttest.Eventually(t, "the cluster is back", func() bool { return s.ask(t, "workloads").code == 0 })
			s.awaitState(t, "shop", workload.Running)
			s.keepsNewKindsFrom(t, m)
		}
		if err := errors.Join(m.Install(program(t, "drover"), on(t, m, "command -v drover")), m.Restart(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	hosttest.Eventually(t, "gamma is back", func() bool { return s.ask(t, "doctor", "shop", "--to", "gamma").code == 0 })
	s.move(t, "shop", "gamma")
	if got := s.redis(t, "get", "orders"); got != "1" {
		t.Errorf("it has %q", got)
	}
	skipsStart(t, s.beta, "idle")
	if end := s.awaitEnd(t, "job", workload.Crashed).Status.End; end.Detail != "exit code 3" {
		t.Errorf("it %s", end)
	}
	s.do(t, "start", "job")
	hosttest.Eventually(t, "its output is that of two runs", func() bool { return s.do(t, "logs", "job") == "ran\nran\n" })
}

func TestARestartKeepsToItsDataAndHoldsItsOutputAgain(t *testing.T) {
	s := newStage(t)
	s.do(t, "run", "shop", "--host", "alpha", "--restart", "always", "--address", shopAddress+"/24", "--volume", "/srv/shop:/data",
		"--", "redis-server", "--protected-mode", "no", "--dir", "/data")
	s.do(t, "protect", "shop", "--every", "1s", "--hold-output")
	held := func() bool {
		w := s.workload(t, "shop")
		return w.Status.OutputHeld && w.Status.Points != nil && w.Status.Points.Covered
	}
	hosttest.Eventually(t, "its output is held", held)
	s.do(t, "restart", "shop")
	hosttest.Eventually(t, "its output is held again", held)
	s.do(t, "unprotect", "shop")

	w := s.workload(t, "shop")
	on(t, s.alpha, "mv /srv/shop /srv/elsewhere")
	s.refuses(t, errs.Refused, []string{"/srv/shop is missing"}, "restart", "shop")
	on(t, s.alpha, "kill -KILL $(pidof redis-server)")
	hosttest.Eventually(t, "its restart is refused", func() bool { return strings.Contains(s.ask(t, "health").out, "/srv/shop is missing") })
	on(t, s.alpha, "mv -T /srv/elsewhere /srv/shop")
	s.awaitNext(t, w, workload.Crashed)
}
