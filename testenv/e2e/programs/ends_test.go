package programs

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// moody reads the file that its argument names at each SIGTERM or SIGINT: it exits with the code in that, or else refuses
// to stop. Creating that file with ".now" appended makes it exit with 0.
const moody = `mkdir -p /opt/moods; cat > /opt/moody <<'END'
#!/bin/sh
trap 'read code < "$1" && exit "$code"' TERM INT
until [ -e "$1.now" ]; do sleep 0.2; done
rm "$1.now"
END
chmod +x /opt/moody`

// refusesToStop makes a cold move that must be aborted, for a reason with these words.
func refusesToStop(t *testing.T, s *fixture.Cluster, name, words string, flags ...string) {
	t.Helper()
	m, err := s.Migrate(t.Context(), nil, name, "beta", append([]string{"--mode", "cold"}, flags...)...)
	if m.Verdict != migration.Abort || !strings.Contains(m.Reason, words) {
		t.Fatalf("the move of %s ended as %s, %s: %s (%v)", name, m.Phase, m.Verdict, m.Reason, err)
	}
}

// awaitHalfStopped waits until health says, or no longer says, that a workload has outlived the order to stop.
func awaitHalfStopped(t *testing.T, s *fixture.Cluster, name string, is bool) {
	t.Helper()
	fixture.Await(t, s, "health knows whether "+name+" is half stopped", (*client.Client).Health, func(h api.Health) bool {
		return is == slices.ContainsFunc(fixture.Problems(h, reason.WorkloadTrouble, name), func(p api.Problem) bool {
			return strings.Contains(p.Command, "drover continue "+name)
		})
	})
}

// movesOnlyAfterACleanStop takes a workload of alpha that runs moody through all outcomes of a stop.
func movesOnlyAfterACleanStop(t *testing.T, s *fixture.Cluster, name, mood, clean string) {
	t.Helper()
	s.AwaitState(t, name, workload.Running)
	w := s.Workload(t, name)
	refusesToStop(t, s, name, "has not ended", "--freeze-deadline", "5s")
	s.AwaitState(t, name, workload.Running)
	if now := s.Workload(t, name); now.Status.Pid != w.Status.Pid || now.Owner != "alpha" {
		t.Fatalf("it has refused to stop, and was not left alone: %+v", now.Status)
	}
	awaitHalfStopped(t, s, name, true)
	on(t, s.Alpha, "touch "+mood+".now")
	w = awaitNext(t, s, w, workload.Restarted)
	awaitHalfStopped(t, s, name, false)

	on(t, s.Alpha, "echo 1 > "+mood)
	refusesToStop(t, s, name, "exit code 1")
	awaitNext(t, s, w, workload.Crashed)
	on(t, s.Alpha, "echo "+clean+" > "+mood)
	s.Move(t, name, "beta", "--mode", "cold")
}

// onlyUnit returns a script that writes a unit with those lines.
func onlyUnit(name string, lines ...string) string {
	return "cat > /etc/systemd/system/" + name + ".service <<'END'\n" + strings.Join(lines, "\n") + "\nEND\nsystemctl daemon-reload\n"
}

func TestAColdMoveNeedsACleanStop(t *testing.T) {
	s := unitCluster(t)
	for _, m := range s.Workers {
		on(t, m, moody+"\n"+
			onlyUnit("plain", "[Service]", "ExecStart=/opt/moody /opt/moods/plain", "KillMode=mixed", "SuccessExitStatus=7")+
			onlyUnit("asked", "[Service]", "ExecStart=/opt/moody /opt/moods/asked", "ExecStop=true", "TimeoutStopSec=2")+
			onlyUnit("back", "[Service]", "ExecStart=sleep infinity")+
			onlyUnit("front", "[Unit]", "Requires=back.service", "After=back.service", "[Service]", "ExecStart=/opt/moody /opt/moods/front"))
	}
	adopt := func(t *testing.T, unit string) {
		on(t, s.Alpha, "systemctl start "+unit)
		s.Do(t, "adopt", unit, "--unit", unit, "--host", "alpha")
	}
	t.Run("a command behind a shell", func(t *testing.T) {
		s.Do(t, "run", "command", "--host", "alpha", "--volume", "/srv/mood:/data", "--", "sh", "-c", "/opt/moody /data/mood; exit $?")
		movesOnlyAfterACleanStop(t, s, "command", "/srv/mood/mood", "143")
	})
	t.Run("a unit", func(t *testing.T) {
		adopt(t, "plain")
		movesOnlyAfterACleanStop(t, s, "plain", "/opt/moods/plain", "7")
	})
	t.Run("a unit with a stop command", func(t *testing.T) {
		adopt(t, "asked")
		movesOnlyAfterACleanStop(t, s, "asked", "/opt/moods/asked", "143")
	})
	t.Run("Debian's redis, which cannot save", func(t *testing.T) { // it tells systemd that it stops, and then refuses
		adopt(t, "redis-server")
		w := s.Workload(t, "redis-server")
		on(t, s.Alpha, "redis-cli set orders 1; mkdir /var/lib/redis/dump.rdb")
		refusesToStop(t, s, w.Name, "has not ended", "--freeze-deadline", "5s")
		awaitHalfStopped(t, s, w.Name, true)
		s.Do(t, "continue", w.Name)
		awaitHalfStopped(t, s, w.Name, false)
		on(t, s.Alpha, "rmdir /var/lib/redis/dump.rdb")
		s.Move(t, w.Name, "beta", "--mode", "cold")
		if got := on(t, s.Beta, "redis-cli get orders"); got != "1" {
			t.Errorf("it has %q orders", got)
		}
	})
	t.Run("a unit that another requires", func(t *testing.T) {
		on(t, s.Alpha, "echo 0 > /opt/moods/front")
		adopt(t, "front")
		adopt(t, "back")
		s.Refuses(t, errs.Refused, []string{"front.service"}, "migrate", "back", "--to", "beta", "--mode", "cold")
		on(t, s.Alpha, "systemctl stop back")
		if end := awaitCause(t, s, "front", workload.Crashed).Status.End; !strings.Contains(end.Detail, "back.service") {
			t.Errorf("front %s", end)
		}
		s.Do(t, "start", "back")
		s.Move(t, "back", "beta", "--mode", "cold")
	})
}

func TestAColdMoveOfAContainerNeedsACleanStop(t *testing.T) {
	for _, manager := range []string{"podman", "docker"} {
		t.Run(manager, func(t *testing.T) {
			s := newClusterOf(t, cluster.Options{Systemd: true, With: []string{manager}})
			if manager == "docker" {
				hosttest.StartDocker(t, "", s.Alpha.Host, s.Beta.Host)
			}
			on(t, s.Alpha, moody+`
				mkdir /srv/root /srv/mood /srv/deaf
				cp -L --parents /opt/moody /bin/sh /bin/sleep /bin/rm $(ldd /bin/sleep /bin/rm | grep -o '/lib[^ ]*' | sort -u) /srv/root
				tar -C /srv/root -c . | `+manager+` import - moody
				`+manager+` run -d --name db --network none --stop-signal INT --stop-timeout 1 -e PATH=/bin -v /srv/mood:/data moody /opt/moody /data/mood`)
			s.Do(t, "adopt", "db", "--container", manager+":db", "--host", "alpha", "--volume", "/srv/mood")
			movesOnlyAfterACleanStop(t, s, "db", "/srv/mood/mood", "130")
			on(t, s.Beta, "rm /srv/mood/mood; "+manager+" stop db")
			awaitCause(t, s, "db", workload.Crashed)

			// The first process hears no signal, and the program behind it still gets to save.
			on(t, s.Alpha, manager+` run -d --name deaf --network none -e PATH=/bin -v /srv/deaf:/data moody sh -c '
				sh -c "trap \"echo saved > /data/f; exit\" TERM; while :; do sleep 0.2; done" & exec sleep infinity'`)
			s.Do(t, "adopt", "deaf", "--container", manager+":deaf", "--host", "alpha", "--volume", "/srv/deaf")
			s.Move(t, "deaf", "beta", "--mode", "cold")
			on(t, s.Beta, "grep saved /srv/deaf/f")
		})
	}
}

func TestAnUnknownEndIsACrashAndASoftRebootIsAReboot(t *testing.T) {
	s := serviceCluster(t, shopUnit)
	shop := adoptShop(t, s)
	s.Do(t, "protect", "shop", "--every", "1h", "--to", "beta")
	s.Do(t, "run", "nap", "--host", "alpha", "--restart", "on-failure", "--address", "10.77.0.64/24", "--", "redis-server", "--protected-mode", "no")
	nap := s.Workload(t, "nap")
	on(t, s.Alpha, `systemctl stop drover-worker; kill -KILL $(pgrep -f '[k]eeper run /run/drover/keepers/nap')
		echo 1 > `+nap.Status.Cgroup+`/cgroup.kill; systemctl start drover-worker`)
	nap = awaitNext(t, s, nap, workload.Crashed)

	s.AwaitState(t, "shop", workload.Running)
	_, _ = s.Alpha.Run(t.Context(), "systemctl", "soft-reboot") // it may not return
	awaitNext(t, s, nap, workload.HostDown)
	shop = awaitNext(t, s, shop, workload.HostDown)
	fixture.Dial(t, s.Client, "10.77.0.64:6379")
	hosttest.Eventually(t, "shop has its data", func() bool { return askShop(t, s, "get", "orders") == "1" })

	// Without its worker the host does not start what may have been recovered meanwhile.
	on(t, s.Alpha, "systemctl disable -q --now drover-worker")
	_, _ = s.Alpha.Run(t.Context(), "systemctl", "soft-reboot")
	hosttest.Eventually(t, "alpha is up again", func() bool {
		said, _ := s.Alpha.Run(t.Context(), "sh", "-c", "systemctl show -P SoftRebootsCount; systemctl is-active multi-user.target")
		return strings.Join(strings.Fields(said), " ") == "2 active"
	})
	if state := on(t, s.Alpha, "systemctl show -P ActiveState shop; systemctl enable -q --now drover-worker"); state != "inactive" {
		t.Errorf("after a soft reboot the protected unit is %s", state)
	}
	shop = awaitNext(t, s, shop, workload.HostDown)

	// A maintenance takes it for the reboot that it waits for.
	for _, name := range []string{"shop", "nap"} {
		s.Do(t, "update", name, "--fallback", "stay")
	}
	s.Do(t, "cordon", "beta")
	s.Do(t, "cordon", "gamma")
	s.Do(t, "maintain", "alpha", "--do", "systemctl soft-reboot")
	awaitNext(t, s, shop, workload.HostDown)
}

func TestAMaintenanceDoesNotFailOverAWorkloadThatStays(t *testing.T) {
	s := unitCluster(t)
	s.Do(t, "run", "shop", "--host", "alpha", "--fallback", "stay", "--address", shopAddress+"/24", "--volume", "/srv/shop:/data",
		"--", "redis-server", "--protected-mode", "no", "--dir", "/data", "--appendonly", "yes", "--appendfsync", "always")
	hosttest.Eventually(t, "it answers", func() bool { return askShop(t, s, "set", "orders", "1") == "OK" })
	s.Do(t, "protect", "shop", "--every", "1h", "--auto", "--lease", "5s")
	s.AwaitWorkload(t, "shop", "its lease is confirmed", func(w api.Workload) bool { return w.Lease != nil && w.Lease.Confirmed })
	s.Do(t, "run", "saver", "--host", "alpha", "--fallback", "stay", "--volume", "/srv/saver:/data", "--", "sh", "-c",
		"trap 'sleep 12; touch /data/saved; exit' TERM; while :; do sleep 1 & wait; done") // for longer than its lease
	s.Do(t, "protect", "saver", "--every", "1h", "--auto", "--lease", "5s")
	s.AwaitWorkload(t, "saver", "that lease is confirmed", func(w api.Workload) bool { return w.Lease != nil && w.Lease.Confirmed })
	s.Do(t, "cordon", "beta")
	hosttest.Eventually(t, "it takes an order", func() bool { return askShop(t, s, "set", "orders", "2") == "OK" })
	var check api.StopReport
	a := s.Ask(t, "ok-to-stop", "alpha", "--json")
	if json.Unmarshal([]byte(a.Out), &check) != nil || a.Code == 0 || !fixture.HasReason(check.Reasons, reason.HostInUse) ||
		!slices.ContainsFunc(check.Reasons, func(r reason.Reason) bool { return strings.Contains(r.Text, "failed over") }) {
		t.Errorf("ok-to-stop says %s", a)
	}

	// The host stays away for longer than its lease, and than the maintenance waits.
	w := s.Workload(t, "shop")
	s.Do(t, "maintain", "alpha", "--name", "slow", "--do", "systemctl reboot", "--timeout", "25s", "--detach")
	hosttest.Eventually(t, "alpha is off", func() bool { return !s.Alpha.Up() })
	fixture.Await(t, s, "the maintenance has given up", (*client.Client).Maintenances, func(all []api.Maintenance) bool {
		m, err := api.FindMaintenance(all, "slow")
		return err == nil && m.State == api.PlanFailed
	})
	s.AwaitWorkload(t, "shop", "it says that the maintenance keeps it from failing over", func(w api.Workload) bool {
		return strings.Contains(reason.Find(w.Reasons, reason.FailoverBlocked).Text, "maintenance slow")
	})
	powerOn(t, s.Alpha)
	if w = awaitNext(t, s, w, workload.HostDown); w.Owner != "alpha" {
		t.Errorf("it runs on %s", w.Owner)
	}
	hosttest.Eventually(t, "it has its last order", func() bool { return askShop(t, s, "get", "orders") == "2" })
	hosttest.Run(t, s.Alpha.Host, "test", "-e", "/srv/saver/saved")
}

// systemd takes a moved unit over with Restart=no, and reads the unit's own setting a moment later. The unit gate holds the
// worker within that moment: it replaces the drop-in, which the worker reads before it removes it, by a FIFO.
func TestACrashInTheHandOverToSystemdIsFollowedByARestart(t *testing.T) {
	s := unitCluster(t)
	const dropIn = "/etc/systemd/system/frail.service.d/zz-drover.conf"
	for _, m := range s.Workers {
		on(t, m, onlyUnit("frail", "[Unit]", "Wants=gate.service", "After=gate.service", "[Service]", "ExecStart=sleep infinity", "Restart=on-failure")+
			onlyUnit("gate", "[Service]", "Type=oneshot", "ExecStart=-sh -c 'rm "+dropIn+" && mkfifo "+dropIn+"'"))
	}
	on(t, s.Alpha, "systemctl start frail")
	s.Do(t, "adopt", "frail", "--unit", "frail", "--host", "alpha")
	s.Do(t, "migrate", "frail", "--to", "beta", "--detach")
	soon(t, s.Beta, "test -p "+dropIn)
	on(t, s.Beta, "exec 3>"+dropIn+"; systemctl kill --signal KILL frail; until systemctl is-failed frail; do sleep 0.1; done")
	soon(t, s.Beta, "systemctl is-active frail")
	s.AwaitState(t, "frail", workload.Running)
}
