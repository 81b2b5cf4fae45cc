package moves

import (
	"strings"
	"testing"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// Test hosts share the machine's memory: beta is made to read that it has 520 MiB, and the tree has more than 256.
func TestATreeMovesToAHostWithoutRoomForItTwice(t *testing.T) {
	g := newGround(t, cluster.Options{})
	beta := g.Beta
	hosttest.Run(t, beta.Host, "sh", "-c",
		"sed 's/^MemAvailable:.*/MemAvailable: 532480 kB/' /proc/meminfo >/run/meminfo && mount --bind /run/meminfo /proc/meminfo")
	g.Do(t, "run", "large", "--host", "alpha", "--", "dirtier", "-memory", "256M", "-working-set", "1M", "-rate", "100", "-say", "100ms")
	fixture.Await(t, g.Cluster, "it has its memory", fixture.LogsOf("large", 0), func(out string) bool { return strings.Contains(out, "faults") })

	if _, err := g.Migrate(t.Context(), nil, "large", "beta", "--fill", "held"); err == nil || !strings.Contains(err.Error(), "in its store and as itself") {
		t.Errorf("filled in before it runs: %v", err)
	}
	g.Do(t, "drain", "alpha", "--tracker", "hash", "--probation", "100ms")
	if !strings.Contains(beta.Daemon.Log(), "memory is short") {
		t.Error("beta had room for it twice")
	}
	g.Do(t, "stop", "large", "--grace", "2m") // it checks all its pages then
	if last := g.Logs(t, "large", 1); !strings.Contains(last, `"faults":0`) {
		t.Errorf("it says %s", last)
	}
}
