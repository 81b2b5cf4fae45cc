package upgrade

import (
	"flag"
	"slices"
	"testing"
	"time"

	"drover/testenv/bench/sample"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/release"
)

var beside = flag.String("beside", release.Commits[len(release.Commits)-1], "the commit that BenchmarkPause compares this source with")

// BenchmarkPause moves an idle redis of 64 MiB with an earlier commit and with this source, in turn.
func BenchmarkPause(b *testing.B) {
	const moves, address = 40, "10.77.0.50"
	last, err := release.Build(b.Context(), *beside, release.Drover)
	fixture.Check(b, err)
	var clusters []*fixture.Cluster
	for _, program := range []string{last, hosttest.Build(b, built.Drover)} {
		c := fixture.New(b, cluster.Options{Drover: program})
		c.Do(b, "run", "cache", "--host", "alpha", "--address", address+"/24", "--",
			"redis-server", "--save", "", "--protected-mode", "no", "--enable-debug-command", "yes")
		hosttest.Eventually(b, "redis is filled", func() bool {
			return c.Coordinators[0].Command(b.Context(), "redis-cli", "-h", address, "debug", "populate", "60000", "key", "1000").Run() == nil
		})
		clusters = append(clusters, c)
	}
	var pauses [2][]time.Duration
	for move := range moves {
		for i, c := range clusters {
			pauses[i] = append(pauses[i], c.Move(b, "cache", c.Workers[(move+1)%2].Name, "--probation", "100ms").Blackout)
		}
	}
	sample.Times("last release", pauses[0]...)
	sample.Times("this commit", pauses[1]...)
	var medians [2]float64
	for i, name := range []string{*beside, "this source"} {
		slices.Sort(pauses[i])
		ms := func(at int) float64 { return pauses[i][at].Seconds() * 1000 }
		medians[i] = ms(moves / 2)
		b.Logf("pause with %s: median %.1f ms, quartiles %.1f and %.1f ms", name, medians[i], ms(moves/4), ms(moves*3/4))
	}
	b.Logf("pause of this source: %+.1f %%", 100*(medians[1]/medians[0]-1))
}
