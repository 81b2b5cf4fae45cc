package programs

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// ordinaryHost installs an application that keeps a connection to its cache, a service whose io_uring cannot move, and a job.
const ordinaryHost = `cd /etc/systemd/system
printf '[Service]\nType=notify\nExecStart=redis-server --port 6399 --save "" --supervised systemd\n' > cache.service
printf '[Unit]\nAfter=cache.service\n[Service]\nExecStart=bash -c "exec sleep infinity 3<>/dev/tcp/127.0.0.1/6399"\n' > app@.service
printf '[Service]\nExecStart=perl /srv/ring.pl\n' > ring.service
printf '[Service]\nType=oneshot\nExecStart=sleep infinity\n' > job.service
echo 'syscall(425, 1, my $params = chr(0) x 9 . chr(16) . chr(0) x 110) > 0 or die; sleep' > /srv/ring.pl
systemctl daemon-reload`

// discovered returns a line for each unmanaged service.
func discovered(t *testing.T, s *fixture.Cluster) (lines []string) {
	t.Helper()
	all := fixture.Decode[[]api.Unmanaged](t, s, "discover")
	for _, u := range all {
		for _, found := range u.Services {
			lines = append(lines, strings.Join(slices.Concat([]string{u.Host, found.Name, string(found.Moves)}, found.With), " "))
		}
	}
	return lines
}

func TestAHostsServicesAreFoundAndAdopted(t *testing.T) {
	s := newClusterOf(t, cluster.Options{With: []string{"podman"}, Systemd: true})
	hosttest.Image(t, s.Alpha.Host, "small", "/bin/sleep")
	on(t, s.Beta, ordinaryHost)
	on(t, s.Alpha, ordinaryHost+`
		systemctl start cache app@1 ring; systemctl start --no-block job
		podman run -d --name box --network none small sleep infinity
		cd /; setsid redis-server --port 6400 --save '' </dev/null >/dev/null 2>&1 &`)
	soon(t, s.Alpha, `redis-cli -p 6400 ping && ls -l /proc/$(systemctl show -P MainPID ring)/fd | grep io_uring &&
		redis-cli -p 6399 info clients | grep connected_clients:2`)
	const pids = "systemctl show -P MainPID cache app@1 ring; pidof redis-server"
	before := on(t, s.Alpha, pids)

	t.Log(s.Do(t, "discover", "alpha", "--own"))
	want := []string{
		"alpha app@1.service live cache", "alpha cache.service live app-1", "alpha podman:box live",
		"alpha redis-server:6400 live", "alpha ring.service cold",
	}
	if diff := cmp.Diff(want, discovered(t, s)); diff != "" {
		t.Fatal(diff)
	}
	names := []string{"cache.service", "podman:box", "redis-server:6400"}
	s.Refuses(t, errs.Refused, names, "drain", "alpha")
	s.Refuses(t, errs.Refused, names, "maintain", "alpha", "--do", "true")
	hosttest.Eventually(t, "the host shows them", func() bool { return strings.Contains(s.Do(t, "show", "host/alpha"), "cache.service") })
	for _, args := range [][]string{{"ok-to-stop", "alpha"}, {"drain", "alpha", "--dry-run"}, {"adopt", "--all", "--dry-run"}} {
		if said := s.Ask(t, args...); !strings.Contains(said.Out, "cache.service") || (said.Code != 0) != (args[0] == "ok-to-stop") {
			t.Errorf("drover %v says %+v", args, said)
		}
	}

	s.Do(t, "host", "keep", "alpha", "ring")
	t.Log(s.Do(t, "adopt", "--all"))
	s.Do(t, "adopt", "--all")
	all := fixture.Read(t, s, (*client.Client).Workloads)
	var adopted []string
	for _, w := range all {
		adopted = append(adopted, w.Name+"/"+w.Labels[api.SetLabel])
	}
	if diff := cmp.Diff([]string{"app-1/app-1", "box/", "cache/app-1", "redis-server-6400/"}, adopted); diff != "" {
		t.Error(diff)
	}
	if after := on(t, s.Alpha, pids); after != before {
		t.Errorf("the services had the pids %q, and have %q", before, after)
	}

	if said := s.Do(t, "drain", "alpha", "--dry-run"); !strings.Contains(said, "lose its port 6400") || !strings.Contains(said, "skipped") {
		t.Errorf("a drain would leave clients behind unasked:\n%s", said)
	}
	s.Do(t, "drain", "alpha", "--leave-clients", "--probation", "100ms")
	if said := s.Do(t, "ok-to-stop", "alpha"); !strings.Contains(said, "ring.service") {
		t.Errorf("ok-to-stop does not name what is kept: %s", said)
	}
	if diff := cmp.Diff([]string{"alpha ring.service cold"}, discovered(t, s)); diff != "" {
		t.Errorf("after the drain: %s", diff)
	}
	t.Run("a patch reaches the workloads by their restarts", func(t *testing.T) { staleOnesAreRestarted(t, s) })
}

// staleOnesAreRestarted patches a library of redis on beta, and returns the workloads there with the old one.
func staleOnesAreRestarted(t *testing.T, s *fixture.Cluster) {
	patch := hosttest.Upgrade("patched", "$(readlink -f /usr/lib/*/liblzf.so.1)")
	s.Do(t, "rm", "box", "--force") // it would only add moves
	s.Do(t, "run", "kv", "--host", "beta", "--", "redis-server", "--port", "6401", "--save", "")
	s.Do(t, "uncordon", "alpha")
	areStale := func(names ...string) {
		t.Helper()
		fixture.Await(t, s, "the stale workloads are "+strings.Join(names, ", "), (*client.Client).Workloads, func(all []api.Workload) bool {
			var stale []string
			for _, w := range all {
				if len(w.Status.Stale) > 0 {
					stale = append(stale, w.Name)
				}
			}
			return slices.Equal(stale, names)
		})
	}
	areStale()
	t.Log(s.Do(t, "maintain", "beta", "--name", "patch", "--do", patch, "--no-reboot", "--return", "--restart-stale", "--leave-clients", "--probation", "100ms"))
	m, err := api.FindMaintenance(fixture.Read(t, s, (*client.Client).Maintenances), "patch")
	if err != nil || m.Stale == nil {
		t.Fatalf("the maintenance is %+v: %v", m, err)
	}
	var steps []string
	for _, w := range m.Stale.Workloads {
		if steps = append(steps, w.Name+" "+string(w.Step)); len(w.Files) != 1 || !strings.HasPrefix(w.Files[0], "liblzf.so") {
			t.Errorf("%s maps %v", w.Name, w.Files)
		}
	}
	if diff := cmp.Diff([]string{"cache restarted", "kv restarted", "redis-server-6400 stale"}, steps); diff != "" {
		t.Error(diff)
	}
	areStale("redis-server-6400") // nothing knows how to start it
	s.AwaitProblem(t, reason.WorkloadStale, "")
	for _, args := range [][]string{{"list"}, {"health"}} {
		if said := s.Ask(t, args...).Out; !strings.Contains(said, "liblzf.so") {
			t.Errorf("drover %v says:\n%s", args, said)
		}
	}
}
