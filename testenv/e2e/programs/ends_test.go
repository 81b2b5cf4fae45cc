package programs

import (
	"encoding/json"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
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
func (s *stage) refusesToStop(t *testing.T, name, words string, flags ...string) {
	t.Helper()
	m, err := s.Migrate(t.Context(), nil, name, "beta", append([]string{"--mode", "cold"}, flags...)...)
	if m.Verdict != migration.Abort || !strings.Contains(m.Reason, words) {
		t.Fatalf("the move of %s ended as %s, %s: %s (%v)", name, m.Phase, m.Verdict, m.Reason, err)
	}
}

// awaitHalfStopped waits until health says, or no longer says, that a workload has outlived the order to stop.
func (s *stage) awaitHalfStopped(t *testing.T, name string, is bool) {
	t.Helper()
	hosttest.Eventually(t, "health knows whether "+name+" is half stopped", func() bool {
		return strings.Contains(s.ask(t, "health").out, "drover continue "+name) == is
	})
}

// movesOnlyAfterACleanStop takes a workload of alpha that runs moody through all outcomes of a stop.
func (s *stage) movesOnlyAfterACleanStop(t *testing.T, name, mood, clean string) {
	t.Helper()
	s.awaitState(t, name, workload.Running)
	w := s.workload(t, name)
	s.refusesToStop(t, name, "has not ended", "--freeze-deadline", "5s")
	s.awaitState(t, name, workload.Running)
	if now := s.workload(t, name); now.Status.Pid != w.Status.Pid || now.Owner != "alpha" {
		t.Fatalf("it has refused to stop, and was not left alone: %+v", now.Status)
	}
	s.awaitHalfStopped(t, name, true)
	on(t, s.alpha, "touch "+mood+".now")
	w = s.awaitNext(t, w, workload.Restarted)
	s.awaitHalfStopped(t, name, false)

	on(t, s.alpha, "echo 1 > "+mood)
	s.refusesToStop(t, name, "exit code 1")
	s.awaitNext(t, w, workload.Crashed)
	on(t, s.alpha, "echo "+clean+" > "+mood)
	s.move(t, name, "beta", "--mode", "cold")
}

// onlyUnit returns a script that writes a unit with those lines.
func onlyUnit(name string, lines ...string) string {
	return "cat > /etc/systemd/system/" + name + ".service <<'END'\n" + strings.Join(lines, "\n") + "\nEND\nsystemctl daemon-reload\n"
}

func TestAColdMoveNeedsACleanStop(t *testing.T) {
	s := newStageOf(t, cluster.Options{Systemd: true})
	for _, m := range s.Workers {
		on(t, m, moody+"\n"+
			onlyUnit("plain", "[Service]", "ExecStart=/opt/moody /opt/moods/plain", "KillMode=mixed", "SuccessExitStatus=7")+
			onlyUnit("asked", "[Service]", "ExecStart=/opt/moody /opt/moods/asked", "ExecStop=true", "TimeoutStopSec=2")+
			onlyUnit("back", "[Service]", "ExecStart=sleep infinity")+
			onlyUnit("front", "[Unit]", "Requires=back.service", "After=back.service", "[Service]", "ExecStart=/opt/moody /opt/moods/front"))
	}
	adopt := func(t *testing.T, unit string) {
		on(t, s.alpha, "systemctl start "+unit)
		s.do(t, "adopt", unit, "--unit", unit, "--host", "alpha")
	}
	t.Run("a command behind a shell", func(t *testing.T) {
		s.do(t, "run", "command", "--host", "alpha", "--volume", "/srv/mood:/data", "--", "sh", "-c", "/opt/moody /data/mood; exit $?")
		s.movesOnlyAfterACleanStop(t, "command", "/srv/mood/mood", "143")
	})
	t.Run("a unit", func(t *testing.T) {
		adopt(t, "plain")
		s.movesOnlyAfterACleanStop(t, "plain", "/opt/moods/plain", "7")
	})
	t.Run("a unit with a stop command", func(t *testing.T) {
		adopt(t, "asked")
		s.movesOnlyAfterACleanStop(t, "asked", "/opt/moods/asked", "143")
	})
	t.Run("Debian's redis, which cannot save", func(t *testing.T) { // it tells systemd that it stops, and then refuses
		adopt(t, "redis-server")
		w := s.workload(t, "redis-server")
		on(t, s.alpha, "redis-cli set orders 1; mkdir /var/lib/redis/dump.rdb")
		s.refusesToStop(t, w.Name, "has not ended", "--freeze-deadline", "5s")
		s.awaitHalfStopped(t, w.Name, true)
		s.do(t, "continue", w.Name)
		s.awaitHalfStopped(t, w.Name, false)
		on(t, s.alpha, "rmdir /var/lib/redis/dump.rdb")
		s.move(t, w.Name, "beta", "--mode", "cold")
		if got := on(t, s.beta, "redis-cli get orders"); got != "1" {
			t.Errorf("it has %q orders", got)
		}
	})
	t.Run("a unit that another requires", func(t *testing.T) {
		on(t, s.alpha, "echo 0 > /opt/moods/front")
		adopt(t, "front")
		adopt(t, "back")
		s.refuses(t, errs.Refused, []string{"front.service"}, "migrate", "back", "--to", "beta", "--mode", "cold")
		on(t, s.alpha, "systemctl stop back")
		if end := s.awaitEnd(t, "front", workload.Crashed).Status.End; !strings.Contains(end.Detail, "back.service") {
			t.Errorf("front %s", end)
		}
		s.do(t, "start", "back")
		s.move(t, "back", "beta", "--mode", "cold")
	})
}

func TestAColdMoveOfAContainerNeedsACleanStop(t *testing.T) {
	for _, manager := range []string{"podman", "docker"} {
		t.Run(manager, func(t *testing.T) {
			s := newStageOf(t, cluster.Options{Systemd: true, With: []string{manager}})
			if manager == "docker" {
				hosttest.StartDocker(t, "", s.alpha.Host, s.beta.Host)
			}
			on(t, s.alpha, moody+`
				mkdir /srv/root /srv/mood /srv/deaf
				cp -L --parents /opt/moody /bin/sh /bin/sleep /bin/rm $(ldd /bin/sleep /bin/rm | grep -o '/lib[^ ]*' | sort -u) /srv/root
				tar -C /srv/root -c . | `+manager+` import - moody
				`+manager+` run -d --name db --network none --stop-signal INT --stop-timeout 1 -e PATH=/bin -v /srv/mood:/data moody /opt/moody /data/mood`)
			s.do(t, "adopt", "db", "--container", manager+":db", "--host", "alpha", "--volume", "/srv/mood")
			s.movesOnlyAfterACleanStop(t, "db", "/srv/mood/mood", "130")
			on(t, s.beta, "rm /srv/mood/mood; "+manager+" stop db")
			s.awaitEnd(t, "db", workload.Crashed)

			// The first process hears no signal, and the program behind it still gets to save.
			on(t, s.alpha, manager+` run -d --name deaf --network none -e PATH=/bin -v /srv/deaf:/data moody sh -c '
				sh -c "trap \"echo saved > /data/f; exit\" TERM; while :; do sleep 0.2; done" & exec sleep infinity'`)
			s.do(t, "adopt", "deaf", "--container", manager+":deaf", "--host", "alpha", "--volume", "/srv/deaf")
			s.move(t, "deaf", "beta", "--mode", "cold")
			on(t, s.beta, "grep saved /srv/deaf/f")
		})
	}
}

func TestAnUnknownEndIsACrashAndASoftRebootIsAReboot(t *testing.T) {
	s := serviceStage(t, shopUnit)
	shop := s.adoptShop(t)
	s.do(t, "protect", "shop", "--every", "1h", "--to", "beta")
	s.do(t, "run", "nap", "--host", "alpha", "--restart", "on-failure", "--address", "10.77.0.64/24", "--", "redis-server", "--protected-mode", "no")
	nap := s.workload(t, "nap")
	on(t, s.alpha, `systemctl stop drover-worker; kill -KILL $(pgrep -f '[k]eeper run /run/drover/keepers/nap')
		echo 1 > `+nap.Status.Cgroup+`/cgroup.kill; systemctl start drover-worker`)
	nap = s.awaitNext(t, nap, workload.Crashed)

	s.awaitState(t, "shop", workload.Running)
	_, _ = s.alpha.Run(t.Context(), "systemctl", "soft-reboot") // it may not return
	s.awaitNext(t, nap, workload.HostDown)
	shop = s.awaitNext(t, shop, workload.HostDown)
	s.dial(t, "10.77.0.64:6379")
	hosttest.Eventually(t, "shop has its data", func() bool { return s.redis(t, "get", "orders") == "1" })

	// Without its worker the host does not start what may have been recovered meanwhile.
	on(t, s.alpha, "systemctl disable -q --now drover-worker")
	_, _ = s.alpha.Run(t.Context(), "systemctl", "soft-reboot")
	hosttest.Eventually(t, "alpha is up again", func() bool {
		said, _ := s.alpha.Run(t.Context(), "sh", "-c", "systemctl show -P SoftRebootsCount; systemctl is-active multi-user.target")
		return strings.Join(strings.Fields(said), " ") == "2 active"
	})
	if state := on(t, s.alpha, "systemctl show -P ActiveState shop; systemctl enable -q --now drover-worker"); state != "inactive" {
		t.Errorf("after a soft reboot the protected unit is %s", state)
	}
	shop = s.awaitNext(t, shop, workload.HostDown)

	// A maintenance takes it for the reboot that it waits for.
	for _, name := range []string{"shop", "nap"} {
		s.do(t, "update", name, "--fallback", "stay")
	}
	s.do(t, "cordon", "beta")
	s.do(t, "cordon", "gamma")
	s.do(t, "maintain", "alpha", "--do", "systemctl soft-reboot")
	s.awaitNext(t, shop, workload.HostDown)
}

func TestAMaintenanceDoesNotFailOverAWorkloadThatStays(t *testing.T) {
	s := newStageOf(t, cluster.Options{Systemd: true})
	s.do(t, "run", "shop", "--host", "alpha", "--fallback", "stay", "--address", shopAddress+"/24", "--volume", "/srv/shop:/data",
		"--", "redis-server", "--protected-mode", "no", "--dir", "/data", "--appendonly", "yes", "--appendfsync", "always")
	hosttest.Eventually(t, "it answers", func() bool { return s.redis(t, "set", "orders", "1") == "OK" })
	s.do(t, "protect", "shop", "--every", "1h", "--auto", "--lease", "5s")
	hosttest.Eventually(t, "its lease is confirmed", func() bool { w := s.workload(t, "shop"); return w.Lease != nil && w.Lease.Confirmed })
	s.do(t, "run", "saver", "--host", "alpha", "--fallback", "stay", "--volume", "/srv/saver:/data", "--", "sh", "-c",
		"trap 'sleep 12; touch /data/saved; exit' TERM; while :; do sleep 1 & wait; done") // for longer than its lease
	s.do(t, "protect", "saver", "--every", "1h", "--auto", "--lease", "5s")
	hosttest.Eventually(t, "that lease is confirmed", func() bool { w := s.workload(t, "saver"); return w.Lease != nil && w.Lease.Confirmed })
	s.do(t, "cordon", "beta")
	hosttest.Eventually(t, "it takes an order", func() bool { return s.redis(t, "set", "orders", "2") == "OK" })
	if a := s.ask(t, "ok-to-stop", "alpha"); a.code == 0 || !strings.Contains(a.out+a.complaint, "failed over") {
		t.Errorf("ok-to-stop says %+v", a)
	}

	// The host stays away for longer than its lease, and than the maintenance waits.
	w := s.workload(t, "shop")
	s.do(t, "maintain", "alpha", "--name", "slow", "--do", "systemctl reboot", "--timeout", "25s", "--detach")
	hosttest.Eventually(t, "alpha is off", func() bool { return !s.alpha.Up() })
	hosttest.Eventually(t, "the maintenance has given up, and health says what that means", func() bool {
		var m api.Maintenance
		err := json.Unmarshal([]byte(s.ask(t, "maintenance", "show", "slow", "--json").out), &m)
		return err == nil && m.State == api.PlanFailed && strings.Contains(s.ask(t, "show", "shop").out, "is not back from maintenance")
	})
	powerOn(t, s.alpha)
	if w = s.awaitNext(t, w, workload.HostDown); w.Owner != "alpha" {
		t.Errorf("it runs on %s", w.Owner)
	}
	hosttest.Eventually(t, "it has its last order", func() bool { return s.redis(t, "get", "orders") == "2" })
	hosttest.Run(t, s.alpha.Host, "test", "-e", "/srv/saver/saved")
}
