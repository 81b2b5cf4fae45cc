package programs

import (
	"strings"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
)

// adoptRestarting adopts a new container on alpha, which podman always restarts.
func adoptRestarting(t *testing.T, s *fixture.Cluster, name string) {
	t.Helper()
	on(t, s.Alpha, "podman run -d --name "+name+" --restart always --network none --stop-timeout 0 --log-driver k8s-file small redis-server")
	s.Do(t, "adopt", name, "--container", "podman:"+name, "--host", "alpha")
}

// A host that was taken for dead returns, and at first can disarm neither the unit and the container of two fenced
// copies, nor a container that has ended.
func TestAFormerHostDisarmsItsServicesAsSoonAsThatWorks(t *testing.T) {
	const dropIns = "/etc/systemd/system/talks.service.d"
	s := podmanCluster(t, true)
	hasService(t, s.Alpha)
	hasService(t, s.Beta)
	on(t, s.Alpha, "systemctl start talks")
	s.Do(t, "adopt", "talks", "--unit", "talks", "--host", "alpha", "--volume", "/srv/log")
	adoptRestarting(t, s, "db")
	adoptRestarting(t, s, "cache")
	names, fenced := []string{"talks", "db", "cache"}, []string{"talks", "db"}
	for _, name := range names {
		s.Do(t, "protect", name, "--every", "1h", "--to", "beta")
		newestPoint(t, s, name)
	}
	fixture.Check(t, s.Alpha.Link().Cut())
	s.AwaitSilent(t, "alpha")
	s.Do(t, "recover", "--host", "alpha", "--off", "alpha", "--reason", "a test has cut it off")

	on(t, s.Alpha, "podman stop cache")
	soon(t, s.Alpha, "journalctl -u drover-worker | grep -q 'workload ended.*cache'")
	on(t, s.Alpha, "mount --bind -o ro "+dropIns+" "+dropIns+"; mount --bind /usr/bin/false /usr/bin/podman")
	fixture.Check(t, s.Alpha.Link().Heal())
	for _, name := range fenced {
		s.AwaitWorkload(t, name, "its copy is fenced", func(w api.Workload) bool {
			return len(w.Copies) == 1 && w.Copies[0].State == workload.Fenced
		})
	}
	soon(t, s.Alpha, "journalctl -u drover-worker | grep -q 'could not be fenced yet.*cache'")
	on(t, s.Alpha, "systemctl restart drover-worker")
	fixture.Await(t, s, "health has both failures", (*client.Client).Health, func(h api.Health) bool {
		return len(fixture.Problems(h, reason.RepairFailed, "")) == len(fenced)
	})

	t.Log("the causes go while no coordinator can repeat an order")
	fixture.Check(t, s.Alpha.Link().Cut())
	on(t, s.Alpha, "umount "+dropIns+"; umount -l /usr/bin/podman")
	soon(t, s.Alpha, "test $(systemctl show -P Restart talks) = no && test $(podman inspect db -f '{{.HostConfig.RestartPolicy.Name}}') = no")
	s.AwaitSilent(t, "alpha")
	on(t, s.Alpha, "test $(podman inspect cache -f '{{.State.Running}}') = false")
	fixture.Check(t, s.Alpha.Link().Heal())
	s.AwaitUp(t, "alpha")
	awaitFailedRepair(t, s, "")
	soon(t, s.Alpha, "journalctl -u drover-worker | grep -q 'kept from being started.*cache'")

	t.Log("no tree follows the copies, and none can be started")
	on(t, s.Alpha, "systemctl stop drover-worker; kill -9 $(systemctl show -P MainPID talks) $(podman inspect db -f '{{.State.Pid}}')")
	soon(t, s.Alpha, "! systemctl -q is-active talks && test $(podman inspect db -f '{{.State.Running}}') = false")
	skipsStart(t, s.Alpha, "talks")
	on(t, s.Alpha, "! podman start db && ! podman start cache && ! pgrep -f '[t]alks.py' && ! pgrep -x redis-server && systemctl start drover-worker")
	for _, name := range names {
		if w := s.AwaitState(t, name, workload.Running); w.Owner != "beta" {
			t.Errorf("%s is on %s", name, w.Owner)
		}
	}
}

func TestAStoppedContainerStaysDownIfItsManagerDoesNotAnswerANewWorker(t *testing.T) {
	s := podmanCluster(t, true)
	adoptRestarting(t, s, "db")
	s.Do(t, "stop", "db")
	on(t, s.Alpha, "mount --bind /usr/bin/false /usr/bin/podman; systemctl restart drover-worker")
	s.AwaitWorkload(t, "db", "its host promises nothing", func(w api.Workload) bool { return w.Status.Restartable })
	if a := s.Ask(t, "stop", "db"); !a.Is(errs.Failed) || !strings.Contains(a.Complaint, "until podman answers") {
		t.Errorf("another stop: %v", a)
	}

	on(t, s.Alpha, "umount -l /usr/bin/podman")
	w := s.AwaitWorkload(t, "db", "podman has answered", func(w api.Workload) bool { return !w.Status.Restartable })
	if w.Status.State != workload.Exited || w.Status.Trouble != "" {
		t.Fatalf("it is %s, with the trouble %q", w.Status.State, w.Status.Trouble)
	}
	on(t, s.Alpha, "! podman start db && ! pgrep -x redis-server")
	s.Do(t, "start", "db")
	soon(t, s.Alpha, "test $(podman inspect db -f '{{.State.Running}}{{.HostConfig.RestartPolicy.Name}}') = truealways")
}

// The service dies after a move has begun, and before that disarms it. Its exit does not show that systemd restarts it.
func TestARestartThatAMoveHasCancelledFollowsTheRollback(t *testing.T) {
	s := serviceCluster(t, `printf '[Service]\nExecStart=sleep 1d\nRestart=always\nRestartSec=1h\n' > /etc/systemd/system/nap.service`)
	on(t, s.Alpha, "systemctl daemon-reload; systemctl start nap")
	s.Do(t, "adopt", "nap", "--unit", "nap", "--host", "alpha")
	w := s.Workload(t, "nap")

	beta, _, _ := strings.Cut(s.Beta.Options.Address, "/")
	on(t, s.Alpha, "nft 'add table ip slow; add chain ip slow out { type filter hook output priority 0; }; add rule ip slow out ip daddr "+beta+" drop'")
	s.Do(t, "migrate", "nap", "--to", "beta", "--detach")
	s.AwaitState(t, "nap", workload.Migrating)
	on(t, s.Alpha, "systemctl kill -s TERM nap")
	soon(t, s.Alpha, "test $(systemctl show -P SubState nap) = auto-restart")
	on(t, s.Alpha, "nft delete table ip slow")

	w = s.AwaitWorkload(t, "nap", "it runs again", func(now api.Workload) bool {
		return now.Status.State == workload.Running && now.Status.Pid != w.Status.Pid
	})
	if w.Owner != "alpha" {
		t.Errorf("it is on %s", w.Owner)
	}
	on(t, s.Alpha, "! ls /run/drover-nap*")
}
