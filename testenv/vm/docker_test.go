package vm_test

import (
	"strings"
	"testing"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// triesLock prints whether it may lock a file of /sys. Of all that confines a container, only AppArmor denies that.
const triesLock = `open F, "/sys/devices/system/cpu/online" or die; print flock(F, 1) ? "locked\n" : "$!\n"; close F`

// aContainerKeepsItsProfileAndItsLimits needs AppArmor, and all controllers in cgroup v2.
func aContainerKeepsItsProfileAndItsLimits(t *testing.T, c *site) {
	on := func(m *cluster.Member, script string) string {
		t.Helper()
		return hosttest.Run(t, m.Host, "sh", "-ec", script, triesLock)
	}
	expect := func(m *cluster.Member, script, want string) {
		t.Helper()
		expect(t, m, script, want, triesLock)
	}
	startDocker(t, c.Cluster)
	const first, denied = `pid=$(docker inspect db -f '{{.State.Pid}}'); `, "Permission denied"
	tries := 0
	confined := func(m *cluster.Member) {
		t.Helper()
		const group = first + `cd /sys/fs/cgroup$(cut -d: -f3 /proc/$pid/cgroup); `
		expect(m, group+"cat memory.max cpu.max pids.max; echo $(($(cat memory.current) > 1 << 20))", "134217728 90000 100000 64 1")
		expect(m, group+"for id in $(cat cgroup.threads); do cat /proc/$id/attr/current; done | sort -u", "docker-default (enforce)")
		expect(m, `docker exec db sh -c 'cat /proc/self/attr/current /sys/fs/cgroup/memory.max; perl -e "$0"; redis-cli get word' "$0"`,
			"docker-default (enforce) 134217728 "+denied+" kept")
		on(m, first+"kill -USR1 $pid")
		tries++
		hosttest.Eventually(t, "the tree has tried the lock", func() bool { return strings.Count(on(m, "docker logs db; echo end"), "\n") >= tries })
		expect(m, "docker logs db | uniq", denied)
	}

	alpha, beta := c.Alpha, c.Beta
	t.Log(on(alpha, "uname -r; dpkg-query --show docker.io containerd runc apparmor criu"))
	hosttest.ImageOf(t, alpha.Host, "docker", "small", "/usr/bin/redis-server", "/usr/bin/redis-cli", "/bin/sh", "/bin/cat", "/usr/bin/perl")
	expect(alpha, `docker run --rm --network none --security-opt apparmor=unconfined small perl -e "$0"`, "locked")
	on(alpha, `docker run -d --name db --memory 128m --cpus 0.9 --pids-limit 64 small \
			sh -c 'redis-server --save "" >/dev/null & exec perl -e "$0"' '$| = 1; $SIG{USR1} = sub { '"$0"' }; sleep while 1'`)
	hosttest.Eventually(t, "redis answers", func() bool { return on(alpha, "docker exec db redis-cli set word kept || true") == "OK" })
	confined(alpha)
	c.Do(t, "adopt", "db", "--container", "docker:db", "--host", "alpha")
	c.move(t, "db", "beta")
	confined(beta)
	// The profile must let runc's signal through.
	expect(beta, "docker kill db; docker wait db", "db 137")
	c.Do(t, "rm", "db", "--force")
}

// startDocker starts docker on the workers, and lets it see AppArmor.
func startDocker(t *testing.T, c *fixture.Cluster) {
	t.Helper()
	for _, m := range c.Workers {
		showAppArmor(t, m)
		hosttest.StartDocker(t, "", m.Host)
	}
}

// showAppArmor mounts securityfs, which systemd leaves out on a test host. The worker starts again because CRIU looks for
// AppArmor only once.
func showAppArmor(t *testing.T, m *cluster.Member) {
	t.Helper()
	hosttest.Run(t, m.Host, "sh", "-ec", "mount -t securityfs securityfs /sys/kernel/security; rm -f /run/criu.kdat")
	fixture.Check(t, m.Restart(t.Context()))
}
