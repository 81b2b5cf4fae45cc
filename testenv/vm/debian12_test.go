package vm_test

import (
	"os"
	"strings"
	"testing"

	"drover/internal/migration"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/vm"
)

func TestDebian12sKernelGivesNoWrongByte(t *testing.T) {
	if os.Getenv(insideEnv) == "" {
		m, err := vm.BootKernel(t.Context(), os.Stderr, 2048, vm.Debian12)
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		installPrograms(t, m, []string{"./cmd/drover", "./testenv/victims/ring"})
		runTests(t, m, ".", "^"+t.Name()+"$", insideEnv)
		return
	}
	if huge, _ := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled"); !strings.Contains(string(huge), "[always]") {
		t.Fatalf("transparent huge pages are %q", huge)
	}
	c := newCluster(t)
	t.Log(hosttest.Run(t, c.Workers[0].Host, "uname", "-r"))

	t.Run("page tables that mremap moves", func(t *testing.T) {
		do(t, c, "run", "ring", "--host", "alpha", "--", "ring")
		turns := func() {
			before := strings.Count(do(t, c, "logs", "ring"), "\n")
			hosttest.Eventually(t, "the ring turns", func() bool { return strings.Count(do(t, c, "logs", "ring"), "\n") > before+1 })
		}
		turns()
		moveByHash(t, c, "ring", "beta")
		turns()
		moveByHash(t, c, "ring", "alpha", "--tracker", "softdirty")
		turns()
		for line := range strings.SplitSeq(do(t, c, "logs", "ring"), "\n") {
			if !strings.HasSuffix(line, "wrong 0") {
				t.Fatalf("it says %q", line)
			}
		}
		do(t, c, "rm", "ring", "--force")
	})

	t.Run("redis among huge pages", func(t *testing.T) {
		do(t, c, "run", "redis", "--host", "alpha", "--", "redis-server", "--save", "", "--enable-debug-command", "yes")
		alpha, beta := c.Workers[0].Host, c.Workers[1].Host
		hosttest.Eventually(t, "redis has its keys", func() bool {
			said, _ := alpha.Run(t.Context(), "redis-cli", "debug", "populate", "8000", "key", "1000")
			return strings.TrimSpace(said) == "OK"
		})
		digest := hosttest.Run(t, alpha, "redis-cli", "debug", "digest")
		moveByHash(t, c, "redis", "beta", "--fill", "running")
		if now := hosttest.Run(t, beta, "redis-cli", "debug", "digest"); now != digest {
			t.Errorf("after a move its digest is %s, not %s", now, digest)
		}
		do(t, c, "protect", "redis", "--every", "1h")
		hosttest.Eventually(t, "it has a restore point", func() bool { return strings.Contains(do(t, c, "points", "redis", "--json"), `"time"`) })
		do(t, c, "stop", "redis")
		do(t, c, "recover", "redis")
		if now := hosttest.Run(t, alpha, "redis-cli", "debug", "digest"); now != digest {
			t.Errorf("after a recovery its digest is %s, not %s", now, digest)
		}
	})
}

// do runs a drover command that must succeed.
func do(t *testing.T, c *cluster.Cluster, args ...string) string {
	t.Helper()
	out, err := c.Drover(t.Context(), args...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// moveByHash moves a workload, and fails unless the report names the tracker hash.
func moveByHash(t *testing.T, c *cluster.Cluster, name, to string, args ...string) {
	t.Helper()
	m, err := c.Migrate(t.Context(), nil, name, to, append(args, "--probation", "500ms")...)
	if err != nil || m.Phase != migration.Done || m.Progress.Tracker != "hash" {
		t.Fatalf("the move ended as %s with the tracker %q: %s: %v", m.Phase, m.Progress.Tracker, m.Reason, err)
	}
	t.Logf("%s paused for %s", name, m.Blackout)
}
