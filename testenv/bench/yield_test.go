package bench

import (
	_ "embed"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/migration"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

//go:embed lookups.py
var lookupsSource string

// BenchmarkYield moves a program that computes without pause, on all processors and on all but one, and reports how many
// of its operations it keeps.
func BenchmarkYield(b *testing.B) {
	machine(b)
	c, _ := newHosts(b, "python")
	all := runtime.NumCPU()
	for b.Loop() {
		kept(b, c, max(1, all-1), migration.Fast)
		kept(b, c, all, migration.Fast)
		kept(b, c, all, migration.MustMove)
	}
}

func kept(b *testing.B, c *cluster.Cluster, processes int, policy migration.Policy) {
	b.Helper()
	drover := func(args ...string) string {
		out, err := c.Drover(b.Context(), args...)
		if err != nil {
			b.Fatal(err)
		}
		return out
	}
	drover("run", "lookups", "--host", "alpha", "--", "python3", "-c", lookupsSource, strconv.Itoa(processes), fmt.Sprint(512*mib))
	hosttest.Eventually(b, "all processes work", func() bool {
		_, working := batches(drover("logs", "lookups"), time.Unix(0, 0), time.Now())
		return working == processes
	})
	for i := range max(1, *repeat) {
		alone := time.Now()
		time.Sleep(3 * time.Second)
		begun, filled := time.Now(), time.Time{}
		m, err := c.Migrate(b.Context(), func(m api.Migration) {
			if m.Phase == migration.Released && m.Filling != nil {
				filled = time.Now()
			}
		}, "lookups", c.Workers[(i+1)%2].Name, "--policy", string(policy), "--probation", probation)
		if err != nil {
			b.Fatal(err)
		}
		at := map[migration.Phase]time.Time{}
		for _, t := range m.Transitions {
			at[t.Phase] = t.Time
		}
		log := drover("logs", "lookups")
		usual, _ := batches(log, alone, begun)
		share := func(from, to time.Time) string {
			rate, _ := batches(log, from, to)
			return fmt.Sprintf("%.0f %% for %.1f s", 100*rate/usual, to.Sub(from).Seconds())
		}
		progress("%d busy processes, %s: keep %s while copied, %s while filled in; stood still for %s, predicted %s",
			processes, policy, share(at[migration.Copying], at[migration.Frozen]), share(at[migration.Released], filled),
			m.Blackout.Round(time.Millisecond), m.Downtime.Predicted.Round(time.Millisecond))
	}
	drover("rm", "--force", "lookups")
}

// batches returns how many lines a second lookups.py has printed in that time, and how many processes have.
func batches(log string, from, to time.Time) (rate float64, processes int) {
	n, pids := 0, map[string]bool{}
	for line := range strings.Lines(log) {
		pid, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		if at, _ := strconv.ParseInt(text, 10, 64); at > from.UnixNano() && at <= to.UnixNano() {
			n, pids[pid] = n+1, true
		}
	}
	return float64(n) / to.Sub(from).Seconds(), len(pids)
}
