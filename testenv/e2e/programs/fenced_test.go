package programs

import (
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
)

// A host that was taken for dead returns, and can disarm neither a unit nor a container at first.
func TestTheServiceOfAFencedCopyIsDisarmedAsSoonAsThatWorks(t *testing.T) {
	const dropIns = "/etc/systemd/system/talks.service.d"
	s := podmanCluster(t, true)
	hasService(t, s.Alpha)
	hasService(t, s.Beta)
	on(t, s.Alpha, "systemctl start talks; podman run -d --name db --restart always --network none --stop-timeout 0 --log-driver k8s-file small redis-server")
	s.Do(t, "adopt", "talks", "--unit", "talks", "--host", "alpha", "--volume", "/srv/log")
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha")
	names := []string{"talks", "db"}
	for _, name := range names {
		s.Do(t, "protect", name, "--every", "1h", "--to", "beta")
		newestPoint(t, s, name)
	}
	fixture.Check(t, s.Alpha.Link().Cut())
	s.AwaitSilent(t, "alpha")
	s.Do(t, "recover", "--host", "alpha", "--off", "alpha", "--reason", "a test has cut it off")

	on(t, s.Alpha, "mount --bind -o ro "+dropIns+" "+dropIns+"; mount --bind /usr/bin/false /usr/bin/podman")
	fixture.Check(t, s.Alpha.Link().Heal())
	for _, name := range names {
		s.AwaitWorkload(t, name, "its copy is fenced", func(w api.Workload) bool {
			return len(w.Copies) == 1 && w.Copies[0].State == workload.Fenced
		})
	}
	on(t, s.Alpha, "systemctl restart drover-worker")
	fixture.Await(t, s, "health has both failures", (*client.Client).Health, func(h api.Health) bool {
		return len(fixture.Problems(h, reason.RepairFailed, "")) == len(names)
	})

	on(t, s.Alpha, "umount "+dropIns+"; umount -l /usr/bin/podman")
	awaitFailedRepair(t, s, "")
	soon(t, s.Alpha, "test $(systemctl show -P Restart talks) = no && test $(podman inspect db -f '{{.HostConfig.RestartPolicy.Name}}') = no")

	t.Log("no tree follows the copies, and none can be started")
	on(t, s.Alpha, "systemctl stop drover-worker; kill -9 $(systemctl show -P MainPID talks) $(podman inspect db -f '{{.State.Pid}}')")
	soon(t, s.Alpha, "! systemctl -q is-active talks && test $(podman inspect db -f '{{.State.Running}}') = false")
	skipsStart(t, s.Alpha, "talks")
	on(t, s.Alpha, "! podman start db && ! pgrep -f '[t]alks.py' && ! pgrep -x redis-server && systemctl start drover-worker")
	for _, name := range names {
		if w := s.AwaitState(t, name, workload.Running); w.Owner != "beta" {
			t.Errorf("%s is on %s", name, w.Owner)
		}
	}
}
