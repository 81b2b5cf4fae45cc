package vm_test

import (
	"runtime"
	"strings"
	"testing"

	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// aHardenedUnitKeepsItsLimits moves Debian's own unit of redis there and back. That has a user namespace, a filter of system
// calls and no writable code.
func aHardenedUnitKeepsItsLimits(t *testing.T, s *site) {
	for _, m := range s.Workers {
		fixture.Sh(t, m.Host, `printf 'save ""\nenable-debug-command yes\n' >> /etc/redis/redis.conf
			mkdir /etc/systemd/system/redis-server.service.d
			printf '[Service]\nMemoryMax=200M\nCPUQuota=90%%\nTasksMax=64\n' > /etc/systemd/system/redis-server.service.d/limits.conf
			systemctl daemon-reload`)
	}
	fixture.Sh(t, s.Alpha.Host, "systemctl start redis-server")
	if runtime.GOARCH == "arm64" {
		allowWritableCode(t, s)
	}
	r := redis{s.Alpha.Host, "127.0.0.1"}
	r.await(t, populate, "OK")

	const main = `cd /proc/$(systemctl show redis-server -P MainPID); `
	const confinement = main + `cat uid_map; grep -hE '^(Uid|Gid|Cap|NoNewPrivs|Seccomp)' task/*/status | sort -u`
	was := fixture.Sh(t, s.Alpha.Host, confinement)
	confined := func(m *cluster.Member) {
		t.Helper()
		fixture.AwaitSh(t, m.Host, "systemd has the tree", main+"test $(cat comm) = redis-server; systemctl is-active redis-server")
		expect(t, m, main+`cd /sys/fs/cgroup$(cut -d: -f3 cgroup); cat memory.max cpu.max pids.max; echo $(($(cat memory.current) > 8 << 20))`,
			"209715200 90000 100000 64 1")
		expect(t, m, main+`grep -E '^(NoNewPrivs|Seccomp):' status; awk '$5 == "/" { print substr($6, 1, 2) }' mountinfo`, "NoNewPrivs: 1 Seccomp: 2 ro")
		if now := fixture.Sh(t, m.Host, confinement); now != was {
			t.Errorf("on %s it is confined by\n%s\nand at first by\n%s", m.Name, now, was)
		}
	}
	confined(s.Alpha)
	s.Do(t, "adopt", "cache", "--unit", "redis-server", "--host", "alpha", "--volume", "/var/lib/redis", "--volume", "/var/log/redis", "--volume", "/run/redis")
	for _, to := range []*cluster.Member{s.Beta, s.Alpha} {
		digest := r.change(t)
		s.move(t, "cache", to.Name)
		r.from = to.Host
		r.has(t, digest)
		confined(to)
	}
	s.Do(t, "rm", "cache", "--force")
}

// allowWritableCode follows the doctor's advice for a running redis with MemoryDenyWriteExecute=, on all hosts.
func allowWritableCode(t *testing.T, s *site) {
	t.Helper()
	s.Do(t, "adopt", "banned", "--unit", "redis-server", "--host", "alpha")
	said := s.Ask(t, "doctor", "banned", "--to", "beta")
	s.Insist(t, "release", "banned")
	const setting = "MemoryDenyWriteExecute=no"
	if said.Code == 0 || !strings.Contains(said.Out, setting) {
		t.Errorf("the doctor says %s", said)
	}
	for _, m := range s.Workers {
		fixture.Sh(t, m.Host, "echo "+setting+" >> /etc/systemd/system/redis-server.service.d/limits.conf; systemctl daemon-reload")
	}
	fixture.Sh(t, s.Alpha.Host, "systemctl restart redis-server")
}
