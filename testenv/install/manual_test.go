package install

import (
	"strings"
	"testing"

	"drover/testenv/host/hosttest"
)

// TestTheManualLeadsFromThePackageToAMove follows docs/operations.md word for word: what it says is what is run.
// With -debian the hosts get CRIU from its package too.
func TestTheManualLeadsFromThePackageToAMove(t *testing.T) {
	hosts := bareHosts(t, "alpha", "beta", "gamma")
	alpha, beta, gamma := hosts["alpha"], hosts["beta"], hosts["gamma"]
	install := manual(t, "Installing")[1]
	if *debian != "" { // Debian's own, which runc and crun recommend, is too old and must be replaced
		shell(t, gamma, "apt-get install -y criu")
	}
	for _, h := range hosts {
		shell(t, h, install)
		if said, _ := try(t, h, "systemctl is-active drover-worker drover-coordinator"); said != "inactive\ninactive\n" {
			t.Errorf("%s: a daemon runs that nobody has set up", h.Name)
		}
	}
	shell(t, alpha, "ssh-keygen -q -t ed25519 -N '' -f alice")
	for _, block := range manual(t, "Creating a cluster") {
		shell(t, alpha, block)
	}
	run, rest, _ := strings.Cut(manual(t, "A first move")[0], "\n")
	shell(t, alpha, run)
	hosttest.Eventually(t, "redis answers", func() bool {
		_, err := try(t, gamma, "redis-cli -h 10.0.0.50 set owner alice")
		return err == nil
	})
	shell(t, alpha, rest)
	runs := func(where string) { // asked from alpha: a workload cannot be reached from its own host
		t.Helper()
		if got := shell(t, alpha, "redis-cli -h 10.0.0.50 get owner"); got != "alice\n" {
			t.Errorf("redis says %q", got)
		}
		if said := shell(t, alpha, "drover list"); !strings.Contains(said, where) {
			t.Errorf("the workload is not on %s", where)
		}
	}
	runs("beta")

	// While it moves on, drover cannot be removed, and an upgrade of both hosts does the tree no harm.
	const fill = `for i = 1, 200000 do redis.call("set", i, string.rep(i, 20)) end`
	shell(t, alpha, "redis-cli -h 10.0.0.50 eval '"+fill+"' 0")
	shell(t, alpha, "drover migrate cache --to gamma --bandwidth 500kB --compression none --detach")
	said, err := try(t, beta, "apt-get remove -y drover")
	if err == nil || !strings.Contains(said, "on the move: cache") {
		t.Errorf("drover was removed in the middle of a move, or it is not said why not: %v", err)
	}
	shell(t, alpha, "drover limit cache 600kB") // fails if the refusal has ended the move
	shell(t, beta, "apt-get install --reinstall ./drover_*.deb")
	shell(t, gamma, "apt-get install --reinstall ./drover_*.deb")
	runs("beta")
	hosttest.Eventually(t, "the move can be repeated", func() bool {
		_, err := try(t, alpha, "drover migrate cache --to gamma")
		return err == nil
	})
	runs("gamma")

	// Trees outlive the package, and it finds them again.
	said = shell(t, gamma, "apt-get remove -y drover")
	if !strings.Contains(said, "go on here without a worker: cache") {
		t.Errorf("removing does not say what runs on")
	}
	if got := shell(t, alpha, "redis-cli -h 10.0.0.50 get owner"); got != "alice\n" {
		t.Errorf("redis says %q where drover was removed", got)
	}
	shell(t, gamma, install)
	hosttest.Eventually(t, "gamma is up again", func() bool {
		said, _ := try(t, alpha, "drover show cache")
		return strings.Contains(said, "running")
	})
	runs("gamma")
	said = shell(t, beta, "apt-get purge -y drover; ls -d /var/lib/drover /var/lib/drover-coordinator; ! ls /etc/drover")
	if !strings.Contains(said, "/var/lib/drover stays") {
		t.Errorf("purging does not say what stays")
	}
}
