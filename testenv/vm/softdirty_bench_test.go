package vm_test

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/track"
	"drover/testenv/bench/sample"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/vm"
)

// BenchmarkPauseByMemoryEmulated compares the pauses of a program with 256 MiB and with 8 MiB, in moves and in restore
// points, by the guest's clock. The program writes to 400 pages a second, anywhere in its memory.
func BenchmarkPauseByMemoryEmulated(b *testing.B) {
	if os.Getenv(insideEnv) != "" {
		comparePauses(b)
		return
	}
	for _, k := range []vm.Kernel{vm.Debian12, vm.Debian13ARM64} {
		b.Run(string(k), func(b *testing.B) {
			m := started(b, func() (*vm.Machine, error) {
				return vm.Start(b.Context(), os.Stderr, vm.Options{Kernel: k, Megabytes: 3072})
			})
			installPrograms(b, m, []string{"./cmd/drover", "./testenv/victims/dirtier"})
			runBenchmark(b, m, "PauseByMemory")
		})
	}
}

// runBenchmark runs the matching benchmarks of this package in the machine, once, and prints their output.
func runBenchmark(b *testing.B, m *vm.Machine, match string) {
	out, err := m.RunAloud(b.Context(), "env", insideEnv+"=1", installTests(b, m, thisPackage),
		"-test.v", "-test.run", "^$", "-test.bench", match, "-test.benchtime", "1x")
	if fmt.Print(out); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkHookedFaultsEmulated measures what the programs of softdirty add to the page faults of a process that nobody
// tracks. A nanosecond of the guest is one instruction.
func BenchmarkHookedFaultsEmulated(b *testing.B) {
	if os.Getenv(insideEnv) == "" {
		runBenchmark(b, started(b, func() (*vm.Machine, error) {
			return vm.Start(b.Context(), os.Stderr, vm.Options{Kernel: vm.Debian12, Megabytes: 1024, Bare: true})
		}), "HookedFaults")
		return
	}
	perFault := func() float64 {
		const pages = 1 << 14
		memory, err := unix.Mmap(-1, 0, pages*image.PageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
		fixture.Check(b, err)
		defer unix.Munmap(memory)
		fixture.Check(b, unix.Madvise(memory, unix.MADV_NOHUGEPAGE))
		began := time.Now()
		for i := range pages {
			memory[i*image.PageSize] = 1
		}
		return float64(time.Since(began)) / pages
	}
	sample.Print("plain", "instructions", perFault())
	fixture.Check(b, track.ProbeMMWatch()) // the programs stay
	runtime.GC()
	sample.Print("hooked", "instructions", perFault())
}

func comparePauses(b *testing.B) {
	c := newCluster(b, cluster.Options{})
	smallMove, smallPoint := pausesOf(b, c, "8M")
	largeMove, largePoint := pausesOf(b, c, "256M")
	b.ReportMetric(float64(largeMove)/float64(smallMove), "move-ratio")
	b.ReportMetric(float64(largePoint)/float64(smallPoint), "point-ratio")
}

// pausesOf returns the medians of five moves and of five restore points.
func pausesOf(b *testing.B, c *fixture.Cluster, memory string) (move, point time.Duration) {
	const name = "memory"
	c.Do(b, "run", name, "--host", "alpha", "--", "dirtier", "-memory", memory, "-working-set", memory, "-rate", "400", "-say", "500ms", "-verify", "0")
	hosttest.Eventually(b, "it has filled its memory", func() bool { return strings.Contains(c.Do(b, "logs", name), `"written":`) })
	var moves, points []time.Duration
	for _, to := range []string{"beta", "alpha", "beta", "alpha", "beta"} {
		m := c.Move(b, name, to)
		moves = append(moves, m.Blackout)
		b.Logf("%s: a move by %s\n%s", memory, m.Progress.Tracker, c.Do(b, "show", string(m.ID)))
	}
	c.Do(b, "protect", name, "--every", "1s")
	for last := (time.Time{}); len(points) < 5; {
		hosttest.Eventually(b, "it has another restore point", func() bool {
			p := c.Workload(b, name).Status.Points
			if p == nil || !p.Newest.After(last) {
				return false
			}
			last, points = p.Newest, append(points, p.Pause)
			b.Logf("%s: a point pauses for %s, after %d stops of %s in all", memory, p.Pause, p.Stops, p.Stopped)
			return true
		})
	}
	c.Do(b, "unprotect", name)
	c.Do(b, "stop", name, "--grace", "1m") // it compares all its memory a last time
	if said := c.Do(b, "logs", name, "--tail", "1"); !strings.Contains(said, `"faults":0`) {
		b.Errorf("its last words are %s", said)
	}
	c.Do(b, "rm", name, "--force")
	sample.Times(runtime.GOARCH+", move, "+memory, moves...)
	sample.Times(runtime.GOARCH+", point, "+memory, points...)
	slices.Sort(moves)
	slices.Sort(points)
	return moves[len(moves)/2], points[len(points)/2]
}
