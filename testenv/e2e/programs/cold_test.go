package programs

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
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

	// addedTables lists a host's nftables tables, without the one that Debian's nftables.service loads.
	addedTables = "nft list tables | sed '/^table inet filter$/d'"

	// ring has an io_uring that cannot move (IORING_SETUP_SINGLE_ISSUER), and adds a line to a file at each start.
	ring = `use IO::Socket; -e "/etc/no-ring" and die "no ring here\n";
my $p = "\0" x 9 . "\x10" . "\0" x 110; syscall(425, 4, $p) >= 0 or die "io_uring: $!";
open my $f, ">>", "/data/starts" or die; print $f "start\n"; close $f;
my $s = IO::Socket::INET->new(LocalPort => 7000, Listen => 5, ReuseAddr => 1) or die; close $_ while $_ = $s->accept`
)

// staysPut makes a cold move that must be rolled back, because the workload fails on its target. The reason must
// quote words.
func staysPut(t *testing.T, s *fixture.Cluster, name, to, words string) {
	t.Helper()
	m, _ := s.Migrate(t.Context(), nil, name, to, "--mode", "cold")
	if m.Verdict != migration.Reclaim || !strings.Contains(reason.Find(m.Reasons, reason.FailedOnTarget).Text, words) {
		t.Fatalf("the move ended as %s, %s: %+v", m.Phase, m.Verdict, m.Reasons)
	}
}

func TestWhatCannotMoveLiveMovesColdOrStays(t *testing.T) {
	s := unitCluster(t)
	for _, m := range s.Workers {
		on(t, m, savingShop)
	}
	adoptShop(t, s)
	orders := func(want string) {
		t.Helper()
		hosttest.Eventually(t, "shop has "+want+" orders", func() bool { return askShop(t, s, "get", "orders") == want })
	}

	// A unit that fails on the target starts on the source again, and its own stop has saved its data.
	on(t, s.Beta, "touch /etc/no-shop")
	staysPut(t, s, "shop", "beta", "shop.service")
	orders("1")
	if left := on(t, s.Beta, "rm /etc/no-shop; "+addedTables+"; ls -d /var/lib/shop /run/drover-shop* 2>/dev/null || true"); left != "" {
		t.Errorf("beta still has:\n%s", left)
	}
	s.AwaitState(t, "shop", workload.Running)
	askShop(t, s, "set", "orders", "2")
	if m := s.Move(t, "shop", "beta", "--mode", "cold"); m.Blackout <= 0 || m.Downtime.Predicted <= 0 || !m.Options.IsCold() {
		t.Errorf("it was down for %s, and %s was predicted: %+v", m.Blackout, m.Downtime.Predicted, m.Options)
	}
	orders("2")
	hosttest.Eventually(t, "beta's systemd has it, also at a boot", func() bool {
		return on(t, s.Beta, "systemctl show -P Restart shop; systemctl is-enabled shop || true; "+addedTables) == "on-failure\nenabled"
	})
	skipsStart(t, s.Alpha, "shop")

	// Such an io_uring moves only cold, and a drain does that only if the workload says so.
	s.Do(t, "run", "ring", "--host", "alpha", "--io-uring", "--address", "10.77.0.63/24", "--volume", "/srv/ring:/data", "--", "perl", "-e", ring)
	fixture.Dial(t, s.Client, "10.77.0.63:7000")
	s.Refuses(t, errs.Refused, []string{"io_uring"}, "migrate", "ring", "--to", "beta")
	if report := doctorAccepts(t, s, "ring", "beta", "--fallback", "cold"); !report.Cold {
		t.Errorf("the doctor says %+v", report)
	}
	on(t, s.Beta, "touch /etc/no-ring")
	staysPut(t, s, "ring", "beta", "in the log of the target's worker")
	soon(t, s.Beta, "journalctl | grep -q 'no ring here'")
	on(t, s.Beta, "rm /etc/no-ring")
	fixture.Dial(t, s.Client, "10.77.0.63:7000")
	fails(t, s, nil, "drain", "alpha")
	s.Do(t, "update", "ring", "--fallback", "stay")
	s.Do(t, "drain", "alpha")
	if r := fixture.Decode[api.StopReport](t, s, "ok-to-stop", "alpha"); !r.OK || !slices.Equal(r.Staying, []string{"ring"}) {
		t.Errorf("ok-to-stop says %+v", r)
	}
	w := s.Workload(t, "ring")
	powerOff(t, s.Alpha)
	powerOn(t, s.Alpha)
	awaitNext(t, s, w, workload.HostDown)
	fixture.Dial(t, s.Client, "10.77.0.63:7000")
	s.Do(t, "update", "ring", "--fallback", "cold")
	s.Do(t, "drain", "alpha")
	fixture.Dial(t, s.Client, "10.77.0.63:7000")
	if starts := on(t, s.Beta, "wc -l < /srv/ring/starts"); starts != "4" { // the first, the rollback's, the boot's and this one
		t.Errorf("its file knows of %s starts", starts)
	}

	// A live move meets what the cold one has left, and a tree that nothing can start is refused.
	s.Do(t, "uncordon", "alpha")
	askShop(t, s, "set", "orders", "3")
	s.Move(t, "shop", "alpha")
	orders("3")
	pid := on(t, s.Alpha, "setsid sleep infinity </dev/null >/dev/null 2>&1 & echo $!")
	s.Do(t, "adopt", "nap", "--pid", pid, "--host", "alpha")
	s.Refuses(t, errs.Refused, []string{"cannot start it"}, "migrate", "nap", "--to", "beta", "--mode", "cold")
	if *allCold {
		t.Run("a maintenance", func(t *testing.T) { maintainsCold(t, s) })
		t.Run("a reboot behind the barrier", func(t *testing.T) { rebootsBehindBarrier(t, s) })
		t.Run("a root", func(t *testing.T) { rootMovesCold(t, s) })
		t.Run("a protected database", func(t *testing.T) { databaseMovesCold(t, s) })
	}
}

// rebootsBehindBarrier cuts the power of beta while shop starts there. It is enabled on beta, and must not start at the boot.
func rebootsBehindBarrier(t *testing.T, s *fixture.Cluster) {
	on(t, s.Beta, `mkdir -p /run/systemd/system/shop.service.d
		printf '[Service]\nExecStartPost=sleep infinity\n' > /run/systemd/system/shop.service.d/slow.conf; systemctl daemon-reload`)
	s.Do(t, "migrate", "shop", "--to", "beta", "--mode", "cold", "--detach")
	hosttest.Eventually(t, "it listens on beta", func() bool { return on(t, s.Beta, "redis-cli ping 2>/dev/null || true") == "PONG" })
	if said := askShop(t, s, "set", "orders", "4") + on(t, s.Beta, "timeout 1 redis-cli -h "+shopAddress+" ping || true"); said != "" {
		t.Errorf("behind its barrier it answers %q", said)
	}
	powerOff(t, s.Beta)
	powerOn(t, s.Beta)
	hosttest.Eventually(t, "alpha has it again", func() bool { return askShop(t, s, "get", "orders") == "3" && s.Workload(t, "shop").Migration == "" })
	if state := on(t, s.Beta, "systemctl show -P ActiveState shop"); state != "inactive" {
		t.Errorf("on beta it is %s", state)
	}
}

// maintainsCold maintains ring's host, which it leaves and comes back to, and then stays on.
func maintainsCold(t *testing.T, s *fixture.Cluster) {
	for _, fallback := range []string{"cold", "stay"} {
		s.Do(t, "update", "ring", "--fallback", fallback)
		s.Do(t, "maintain", "beta", "--name", fallback, "--do", "true", "--no-reboot", "--return")
		if starts := on(t, s.Beta, "wc -l < /srv/ring/starts"); starts != "6" || s.Workload(t, "ring").Owner != "beta" {
			t.Errorf("with %s it has started %s times", fallback, starts)
		}
		fixture.Dial(t, s.Client, "10.77.0.63:7000")
	}
}

// rootMovesCold moves a workload with a root of its own, in its host's network.
func rootMovesCold(t *testing.T, s *fixture.Cluster) {
	on(t, s.Alpha, `mkdir /srv/root; cp -L --parents /bin/sh /bin/sleep $(ldd /bin/sleep | grep -o '/lib[^ ]*') /srv/root`)
	s.Do(t, "run", "rooted", "--host", "alpha", "--rootfs", "/srv/root", "--", "/bin/sh", "-c",
		"echo start >> /starts; while read l; do echo $l; done < /starts; exec /bin/sleep infinity")
	s.Do(t, "migrate", "rooted", "--to", "beta", "--mode", "cold", "--dry-run")
	for _, to := range []string{"beta", "alpha"} {
		s.Move(t, "rooted", to, "--mode", "cold")
	}
	hosttest.Eventually(t, "its output has its file of three starts", func() bool {
		return strings.Count(output(t, s, "rooted"), "start") == 1+2+3
	})
}

// databaseMovesCold moves Debian's PostgreSQL under a lease there and back, after a start that fails.
func databaseMovesCold(t *testing.T, s *fixture.Cluster) {
	l := &life{Cluster: s, t: t}
	for _, m := range s.Workers {
		on(t, m, lifeSetUp)
	}
	l.begin()
	s.Do(t, "protect", "db", "--auto")
	defer l.watchServers()()
	l.check()
	on(t, s.Beta, "chmod -x /usr/lib/postgresql/17/bin/postgres")
	staysPut(t, s, "db", "beta", lifeUnit)
	l.check()
	on(t, s.Beta, "chmod +x /usr/lib/postgresql/17/bin/postgres")
	for _, to := range []string{"beta", "alpha"} {
		m := s.Move(t, "db", to, "--mode", "cold")
		t.Logf("PostgreSQL was down for %s; %s was predicted", m.Blackout, m.Downtime.Predicted)
		l.check()
	}
}

// containerMovesCold adopts the running container db of alpha, and moves it cold.
func containerMovesCold(t *testing.T, s *fixture.Cluster) {
	const look = "podman inspect db -f '{{.Id}} {{.State.Status}}'; podman exec db cat /new /data/f /own/f"
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--address", containerAddress+"/24", "--volume", "/srv/own",
		"--accept", "secret:word")
	want := on(t, s.Alpha, look)
	if *allCold {
		on(t, s.Beta, "mv /usr/bin/conmon /usr/bin/conmon.real; printf '%s\\n' '#!/bin/sh' 'case \"$*\" in *--restore*|*--version*) exec /usr/bin/conmon.real \"$@\";; esac; exit 1' > /usr/bin/conmon; chmod +x /usr/bin/conmon")
		staysPut(t, s, "db", "beta", "start podman's")
		on(t, s.Beta, "mv /usr/bin/conmon.real /usr/bin/conmon")
		hasNoContainer(t, s.Beta)
		awaitPolicy(t, s.Alpha, "{on-failure 7}")
		s.AwaitState(t, "db", workload.Running)
	}
	s.Move(t, "db", "beta", "--mode", "cold")
	answersPing(t, s)
	if got := on(t, s.Beta, look); got != want {
		t.Errorf("on alpha:\n%s\non beta:\n%s", want, got)
	}
	hasNoContainer(t, s.Alpha)
	awaitPolicy(t, s.Beta, "{on-failure 7}")
}
