package bench

import (
	"bytes"
	_ "embed"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/bench/sample"
	"drover/testenv/internal/fixture"
)

//go:embed lookups.py
var lookupsSource string

// BenchmarkYield moves a program that computes without pause, on all processors and on all but one, and reports how many
// of its operations it keeps.
func BenchmarkYield(b *testing.B) {
	machine(b)
	c := newHosts(b, "python")
	all := runtime.NumCPU()
	for b.Loop() {
		kept(b, c, max(1, all-1), migration.Fast)
		kept(b, c, all, migration.Fast)
		kept(b, c, all, migration.MustMove)
	}
}

func kept(b *testing.B, c *fixture.Cluster, processes int, policy migration.Policy) {
	b.Helper()
	c.Do(b, "run", "lookups", "--host", "alpha", "--", "python3", "-c", lookupsSource, strconv.Itoa(processes), fmt.Sprint(512*mib))
	fixture.Await(b, c, "all processes work", fixture.LogsOf("lookups", 0), func(said string) bool {
		return batches(said, time.Unix(0, 0), time.Now()).processes == processes
	})
	name := fmt.Sprintf("all CPUs busy, %s: ", policy)
	if processes < runtime.NumCPU() {
		name = fmt.Sprintf("a CPU free, %s: ", policy)
		progress("%d busy processes keep %.0f %% beside a plain copy of memory on the free CPU", processes,
			100*besideACopy(func() string { return c.Logs(b, "lookups", 0) }))
	}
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
		log := c.Logs(b, "lookups", 0)
		usual := batches(log, alone, begun)
		share := func(while string, from, to time.Time) {
			w := batches(log, from, to)
			sample.Print(name+"kept "+while, "%", 100*w.rate/usual.rate)
			sample.Print(name+"CPU time "+while, "%", 100*w.cpus/usual.cpus)
			sample.Times(name+"time "+while, to.Sub(from))
		}
		share("while copied", at[migration.Copying], at[migration.Frozen])
		share("while filled", at[migration.Released], filled)
		sample.Times(name+"pause", m.Blackout)
		sample.Times(name+"predicted", m.Downtime.Predicted)
	}
	c.Do(b, "rm", "--force", "lookups")
}

// besideACopy returns the share of its operations that the program keeps while one thread only copies memory. No move
// can leave it more.
func besideACopy(log func() string) float64 {
	const turns, turn = 4, time.Second
	from, to := bytes.Repeat([]byte{1}, 256*mib), bytes.Repeat([]byte{2}, 256*mib)
	var alone, beside float64
	for range turns {
		rests := time.Now()
		time.Sleep(turn)
		copies := time.Now()
		for time.Since(copies) < turn {
			copy(to, from)
		}
		ends, said := time.Now(), log()
		alone, beside = alone+batches(said, rests, copies).rate, beside+batches(said, copies, ends).rate
	}
	return beside / alone
}

// done is what lookups.py did in some time.
type done struct {
	rate      float64 // lines a second
	cpus      float64 // CPU time a second, which varies less with the machine's other guests
	processes int
}

// batches reads the work between two times from the log.
func batches(log string, from, to time.Time) (w done) {
	type line struct{ at, cpu int64 }
	first, last := map[int]line{}, map[int]line{}
	for text := range strings.Lines(log) {
		var pid int
		var l line
		if _, err := fmt.Sscan(text, &pid, &l.at, &l.cpu); err != nil || l.at <= from.UnixNano() || l.at > to.UnixNano() {
			continue
		}
		if _, seen := first[pid]; !seen {
			first[pid] = l
		}
		last[pid] = l
		w.rate += 1 / to.Sub(from).Seconds()
	}
	for pid, l := range last {
		w.cpus += float64(l.cpu-first[pid].cpu) / float64(max(1, l.at-first[pid].at))
	}
	w.processes = len(last)
	return w
}
