package vm_test

import (
	"flag"
	"os"
	"strings"
	"testing"

	"drover/internal/testseed"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/vm"
)

var allParts = flag.Bool("all", false, "run all parts of the test of Debian 12; without it the seed chooses one")

func TestDebian12sKernelGivesNoWrongByte(t *testing.T) {
	const ring, redis = "page_tables_that_mremap_moves", "redis_among_huge_pages"
	if os.Getenv(insideEnv) == "" {
		parts := []string{ring, redis}
		if *allParts {
			parts = testseed.Part(t, parts)
		} else {
			parts = testseed.Next(t, parts, 1)
		}
		m := started(t, func() (*vm.Machine, error) { return vm.BootKernel(t.Context(), os.Stderr, 2048, vm.Debian12) })
		installPrograms(t, m, []string{"./cmd/drover", "./testenv/victims/ring"})
		runTests(t, m, thisPackage, "^"+t.Name()+"$/^("+strings.Join(parts, "|")+")$", insideEnv)
		return
	}
	if huge, _ := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled"); !strings.Contains(string(huge), "[always]") {
		t.Fatalf("transparent huge pages are %q", huge)
	}
	c := newCluster(t, cluster.Options{})
	t.Log(hosttest.Run(t, c.Alpha.Host, "uname", "-r"))

	t.Run(ring, func(t *testing.T) {
		c.Do(t, "run", "ring", "--host", "alpha", "--", "ring")
		turns := func() {
			before := strings.Count(c.Do(t, "logs", "ring"), "\n")
			hosttest.Eventually(t, "the ring turns", func() bool { return strings.Count(c.Do(t, "logs", "ring"), "\n") > before+1 })
		}
		turns()
		moveByHash(t, c, "ring", "beta")
		turns()
		moveByHash(t, c, "ring", "alpha", "--tracker", "softdirty")
		turns()
		for line := range strings.SplitSeq(strings.TrimSpace(c.Do(t, "logs", "ring")), "\n") {
			if !strings.HasSuffix(line, "wrong 0") {
				t.Fatalf("it says %q", line)
			}
		}
		c.Do(t, "rm", "ring", "--force")
	})

	t.Run(redis, func(t *testing.T) {
		c.Do(t, "run", "redis", "--host", "alpha", "--", "redis-server", "--save", "", "--enable-debug-command", "yes")
		alpha, beta := c.Alpha.Host, c.Beta.Host
		hosttest.Eventually(t, "redis has its keys", func() bool {
			said, _ := alpha.Run(t.Context(), "redis-cli", "debug", "populate", "8000", "key", "1000")
			return strings.TrimSpace(said) == "OK"
		})
		digest := hosttest.Run(t, alpha, "redis-cli", "debug", "digest")
		moveByHash(t, c, "redis", "beta", "--fill", "running")
		if now := hosttest.Run(t, beta, "redis-cli", "debug", "digest"); now != digest {
			t.Errorf("after a move its digest is %s, not %s", now, digest)
		}
		c.Do(t, "protect", "redis", "--every", "1h")
		hosttest.Eventually(t, "it has a restore point", func() bool { return len(c.Points(t, "redis").Points) > 0 })
		c.Do(t, "stop", "redis")
		c.Do(t, "recover", "redis")
		if now := hosttest.Run(t, alpha, "redis-cli", "debug", "digest"); now != digest {
			t.Errorf("after a recovery its digest is %s, not %s", now, digest)
		}
	})
}

// moveByHash moves a workload, and fails unless the report names the tracker hash.
func moveByHash(t *testing.T, c *fixture.Cluster, name, to string, args ...string) {
	t.Helper()
	m := c.Move(t, name, to, args...)
	if m.Progress.Tracker != "hash" {
		t.Fatalf("the move has used the tracker %q", m.Progress.Tracker)
	}
	t.Logf("%s paused for %s", name, m.Blackout)
}
