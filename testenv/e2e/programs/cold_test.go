package programs

import (
	"encoding/json"
	"flag"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/reason"
	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

var allCold = flag.Bool("all-cold", false, "more cold moves: a reboot, a maintenance, a root, a protected PostgreSQL, a container that fails")

const (
	// savingShop keeps its data in memory, and writes it only when its unit's own command stops it.
	savingShop = `cat > /etc/systemd/system/shop.service <<END
[Service]
ExecStartPre=test ! -e /etc/no-shop
ExecStart=redis-server --protected-mode no --bind ` + shopAddress + ` 127.0.0.1 --dir /var/lib/shop --save "" --pidfile /run/shop/pid
ExecStop=redis-cli shutdown save
StateDirectory=shop
RuntimeDirectory=shop
PrivateTmp=yes
Restart=on-failure
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload`

	// ring has an io_uring, and adds a line to a file at each start.
	ring = `use IO::Socket; -e "/etc/no-ring" and die "no ring here\n";
my $p = "\0" x 120; syscall(425, 4, $p) >= 0 or die "io_uring: $!";
open my $f, ">>", "/data/starts" or die; print $f "start\n"; close $f;
my $s = IO::Socket::INET->new(LocalPort => 7000, Listen => 5, ReuseAddr => 1) or die; close $_ while $_ = $s->accept`
)

// staysPut makes a cold move that must be rolled back, because the workload fails on its target. The reason must
// quote words.
func (s *stage) staysPut(t *testing.T, name, to, words string) {
	t.Helper()
	m, _ := s.Migrate(t.Context(), nil, name, to, "--mode", "cold")
	if m.Verdict != migration.Reclaim || !strings.Contains(reason.Find(m.Reasons, reason.FailedOnTarget).Text, words) {
		t.Fatalf("the move ended as %s, %s: %+v", m.Phase, m.Verdict, m.Reasons)
	}
}

func TestWhatCannotMoveLiveMovesColdOrStays(t *testing.T) {
	s := newStageOf(t, cluster.Options{Systemd: true})
	for _, m := range s.Workers {
		on(t, m, savingShop)
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("--- the journal of %s\n%s", m.Name, m.Journal())
			}
		})
	}
	s.adoptShop(t)
	orders := func(want string) {
		t.Helper()
		hosttest.Eventually(t, "shop has "+want+" orders", func() bool { return s.redis(t, "get", "orders") == want })
	}

	// A unit that fails on the target starts on the source again, and its own stop has saved its data.
	on(t, s.beta, "touch /etc/no-shop")
	s.staysPut(t, "shop", "beta", "shop.service")
	orders("1")
	if left := on(t, s.beta, "rm /etc/no-shop; nft list tables; ls -d /var/lib/shop /run/drover-shop* 2>/dev/null || true"); left != "" {
		t.Errorf("beta still has:\n%s", left)
	}
	s.awaitState(t, "shop", workload.Running)
	s.redis(t, "set", "orders", "2")
	if m := s.move(t, "shop", "beta", "--mode", "cold"); m.Blackout <= 0 || m.Downtime.Predicted <= 0 || !m.Options.IsCold() {
		t.Errorf("it was down for %s, and %s was predicted: %+v", m.Blackout, m.Downtime.Predicted, m.Options)
	}
	orders("2")
	hosttest.Eventually(t, "beta's systemd has it, also at a boot", func() bool {
		return on(t, s.beta, "systemctl show -P Restart shop; systemctl is-enabled shop || true; nft list tables") == "on-failure\nenabled"
	})
	skipsStart(t, s.alpha, "shop")

	// An io_uring moves only cold, and a drain does that only if the workload says so.
	s.do(t, "run", "ring", "--host", "alpha", "--io-uring", "--address", "10.77.0.63/24", "--volume", "/srv/ring:/data", "--", "perl", "-e", ring)
	s.dial(t, "10.77.0.63:7000")
	s.refuses(t, errs.Refused, []string{"io_uring"}, "migrate", "ring", "--to", "beta")
	var report api.DoctorReport
	if err := json.Unmarshal([]byte(s.do(t, "doctor", "ring", "--to", "beta", "--mode", "auto", "--json")), &report); err != nil || !report.Cold {
		t.Errorf("the doctor says %+v, %v", report, err)
	}
	on(t, s.beta, "touch /etc/no-ring")
	s.staysPut(t, "ring", "beta", "no ring here")
	on(t, s.beta, "rm /etc/no-ring")
	s.dial(t, "10.77.0.63:7000")
	if a := s.ask(t, "drain", "alpha"); a.code == 0 {
		t.Errorf("the drain has succeeded: %s", a.out)
	}
	s.do(t, "update", "ring", "--fallback", "stay")
	s.do(t, "drain", "alpha")
	if said := s.do(t, "ok-to-stop", "alpha"); !strings.Contains(said, "ring goes down") {
		t.Errorf("ok-to-stop says %s", said)
	}
	w := s.workload(t, "ring")
	powerOff(t, s.alpha)
	powerOn(t, s.alpha)
	s.awaitNext(t, w, workload.HostDown)
	s.dial(t, "10.77.0.63:7000")
	s.do(t, "update", "ring", "--fallback", "cold")
	s.do(t, "drain", "alpha")
	s.dial(t, "10.77.0.63:7000")
	if starts := on(t, s.beta, "wc -l < /srv/ring/starts"); starts != "4" { // the first, the rollback's, the boot's and this one
		t.Errorf("its file knows of %s starts", starts)
	}

	// A live move meets what the cold one has left, and a tree that nothing can start is refused.
	s.do(t, "uncordon", "alpha")
	s.redis(t, "set", "orders", "3")
	s.move(t, "shop", "alpha")
	orders("3")
	pid := on(t, s.alpha, "setsid sleep infinity </dev/null >/dev/null 2>&1 & echo $!")
	s.do(t, "adopt", "nap", "--pid", pid, "--host", "alpha")
	s.refuses(t, errs.Refused, []string{"cannot start it"}, "migrate", "nap", "--to", "beta", "--mode", "cold")
	if *allCold {
		t.Run("a maintenance", s.maintainsCold)
		t.Run("a reboot behind the barrier", s.rebootsBehindBarrier)
		t.Run("a root", s.rootMovesCold)
		t.Run("a protected database", s.databaseMovesCold)
	}
}

// rebootsBehindBarrier cuts the power of beta while shop starts there. It is enabled on beta, and must not start at the boot.
func (s *stage) rebootsBehindBarrier(t *testing.T) {
	on(t, s.beta, `mkdir -p /etc/systemd/system/shop.service.d
		printf '[Service]\nExecStartPost=sleep infinity\n' > /etc/systemd/system/shop.service.d/slow.conf; systemctl daemon-reload`)
	var m api.Migration
	if err := json.Unmarshal([]byte(s.do(t, "migrate", "shop", "--to", "beta", "--mode", "cold", "--detach", "--json")), &m); err != nil {
		t.Fatal(err)
	}
	hosttest.Eventually(t, "it listens on beta", func() bool { return on(t, s.beta, "redis-cli ping 2>/dev/null || true") == "PONG" })
	if said := s.redis(t, "set", "orders", "4") + on(t, s.beta, "timeout 1 redis-cli -h "+shopAddress+" ping || true"); said != "" {
		t.Errorf("behind its barrier it answers %q", said)
	}
	powerOff(t, s.beta)
	powerOn(t, s.beta)
	hosttest.Eventually(t, "alpha has it again", func() bool { return s.redis(t, "get", "orders") == "3" && s.workload(t, "shop").Migration == "" })
	if state := on(t, s.beta, "systemctl show -P ActiveState shop; rm /etc/systemd/system/shop.service.d/slow.conf; systemctl daemon-reload"); state != "inactive" {
		t.Errorf("on beta it is %s", state)
	}
}

// maintainsCold maintains ring's host, which it leaves and comes back to, and then stays on.
func (s *stage) maintainsCold(t *testing.T) {
	for _, fallback := range []string{"cold", "stay"} {
		s.do(t, "update", "ring", "--fallback", fallback)
		s.do(t, "maintain", "beta", "--name", fallback, "--do", "true", "--no-reboot", "--return")
		if starts := on(t, s.beta, "wc -l < /srv/ring/starts"); starts != "6" || s.workload(t, "ring").Owner != "beta" {
			t.Errorf("with %s it has started %s times", fallback, starts)
		}
		s.dial(t, "10.77.0.63:7000")
	}
}

// rootMovesCold moves a workload with a root of its own, in its host's network.
func (s *stage) rootMovesCold(t *testing.T) {
	on(t, s.alpha, `mkdir /srv/root; cp -L --parents /bin/sh /bin/sleep $(ldd /bin/sleep | grep -o '/lib[^ ]*') /srv/root`)
	s.do(t, "run", "rooted", "--host", "alpha", "--rootfs", "/srv/root", "--", "/bin/sh", "-c",
		"echo start >> /starts; while read l; do echo $l; done < /starts; exec /bin/sleep infinity")
	s.do(t, "migrate", "rooted", "--to", "beta", "--mode", "cold", "--dry-run")
	for _, to := range []string{"beta", "alpha"} {
		s.move(t, "rooted", to, "--mode", "cold")
	}
	hosttest.Eventually(t, "its output has its file of three starts", func() bool {
		return strings.Count(s.do(t, "logs", "rooted"), "start") == 1+2+3
	})
}

// databaseMovesCold moves Debian's PostgreSQL under a lease there and back, after a start that fails.
func (s *stage) databaseMovesCold(t *testing.T) {
	l := &life{stage: s, t: t}
	for _, m := range s.Workers {
		on(t, m, lifeSetUp)
	}
	l.begin()
	s.do(t, "protect", "db", "--auto")
	defer l.watchServers()()
	l.check()
	on(t, s.beta, "chmod -x /usr/lib/postgresql/17/bin/postgres")
	s.staysPut(t, "db", "beta", lifeUnit)
	l.check()
	on(t, s.beta, "chmod +x /usr/lib/postgresql/17/bin/postgres")
	for _, to := range []string{"beta", "alpha"} {
		m := s.move(t, "db", to, "--mode", "cold")
		t.Logf("PostgreSQL was down for %s; %s was predicted", m.Blackout, m.Downtime.Predicted)
		l.check()
	}
}

// containerMovesCold adopts the running container db of alpha, and moves it cold.
func (s *stage) containerMovesCold(t *testing.T) {
	const look = "podman inspect db -f '{{.Id}} {{.State.Status}}'; podman exec db cat /new /data/f /own/f"
	s.do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--address", containerAddress+"/24", "--volume", "/srv/own")
	want := on(t, s.alpha, look)
	if *allCold {
		on(t, s.beta, "mv /usr/bin/conmon /usr/bin/conmon.real; printf '%s\\n' '#!/bin/sh' 'case \"$*\" in *--restore*|*--version*) exec /usr/bin/conmon.real \"$@\";; esac; exit 1' > /usr/bin/conmon; chmod +x /usr/bin/conmon")
		s.staysPut(t, "db", "beta", "start podman's")
		on(t, s.beta, "mv /usr/bin/conmon.real /usr/bin/conmon")
		hasNoContainer(t, s.beta)
		awaitPolicy(t, s.alpha, "{on-failure 7}")
		s.awaitState(t, "db", workload.Running)
	}
	s.move(t, "db", "beta", "--mode", "cold")
	answersPing(t, s)
	if got := on(t, s.beta, look); got != want {
		t.Errorf("on alpha:\n%s\non beta:\n%s", want, got)
	}
	hasNoContainer(t, s.alpha)
	awaitPolicy(t, s.beta, "{on-failure 7}")
}
