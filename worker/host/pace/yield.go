package pace

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// allowance says how much copying at one Priority yields to the host's programs.
type allowance struct {
	least     float64 // the share of all CPUs that copying may always use
	tolerance float64 // the part of the time that copying may make a workload wait
}

var yields = map[Priority]allowance{
	Yielding: {least: 0.07, tolerance: 0.03},
	Pressing: {least: 0.3, tolerance: 0.15},
}

const (
	// sampleEvery is how often the governor reads the pressure.
	sampleEvery = 50 * time.Millisecond
	// cpuBound is how many CPUs a cgroup must have used in some sample for its waits to count. One that uses less mostly
	// waits for requests, and its wait for a CPU says little about the work that it gets done.
	cpuBound = 0.8
	// saturated is the fraction of all CPUs that a cgroup must use or wait for so that all its waiting counts as harm,
	// even if it waited as much before copying began.
	saturated = 0.75
	// spare is the number of idle CPUs from which the programs' waits are ignored. A program then waits for a CPU to
	// wake up, or for its own threads, and not for copying.
	spare = 0.2
	// recent is the weight of the latest sample in the moving average of idle CPUs, which the kernel counts in ticks.
	recent = 0.3
	// The factors by which the share changes at each sample.
	shrink, grow = 0.6, 1.1
)

// Yield returns a CPU limit whose share shrinks while copying makes one of the cgroups wait, and grows again while none
// waits or CPUs are idle. All moves on a host count towards the share. The limit has no effect for priorities other
// than Yielding and Pressing, or on a kernel without pressure information (psi=0).
func Yield(s Priority, groups ...string) *CPU {
	m, ok := yields[s]
	if !ok {
		return nil
	}
	g := newGovernor(m, runtime.NumCPU(), demands(groups))
	g.used, g.idled = processorTime(), idleTime()
	c := newCPU(g.share, clock())
	c.adjust = func(at, used time.Duration) float64 {
		if at-g.at >= sampleEvery {
			g.adjust(at, used, idleTime(), demands(groups))
		}
		return g.share
	}
	return c
}

// demand is a reading of a cgroup's need for CPUs.
type demand struct {
	ran    time.Duration // its total CPU time
	waited time.Duration // its total wait for a CPU, averaged over the CPUs that it used
	lately float64       // the part of the last ten seconds that it waited
}

// governor chooses the share of the CPUs for copying. It is pure.
type governor struct {
	allowance
	cores float64
	usual []demand  // before copying began
	peak  []float64 // the most CPUs that each cgroup has used
	share float64   // in CPUs
	idle  float64   // CPUs, lately

	at, used, idled time.Duration // of the last sample
	groups          []demand
}

func newGovernor(m allowance, cores int, groups []demand) *governor {
	return &governor{allowance: m, cores: float64(cores), share: float64(cores), usual: groups, peak: make([]float64, len(groups)), groups: groups}
}

// adjust changes the share according to a new sample. used is this process's CPU time, and idled the CPUs' idle time.
func (g *governor) adjust(at, used, idled time.Duration, now []demand) {
	elapsed := float64(at - g.at)
	g.idle += recent * (float64(max(0, idled-g.idled))/elapsed - g.idle)
	if g.harms(elapsed, now) && g.idle < spare {
		g.share = max(g.least*g.cores, shrink*min(g.share, float64(used-g.used)/elapsed))
	} else {
		g.share = min(g.cores, grow*g.share)
	}
	g.at, g.used, g.idled, g.groups = at, used, idled, now
}

// harms reports whether a cgroup that is limited by the CPUs has waited too long since the last sample.
func (g *governor) harms(elapsed float64, now []demand) (harmed bool) {
	for i, before := range g.groups {
		ran, waited := float64(now[i].ran-before.ran)/elapsed, float64(now[i].waited-before.waited)/elapsed
		g.peak[i] = max(g.peak[i], ran)
		switch {
		case ran+waited*g.cores >= saturated*g.cores:
			harmed = harmed || waited > g.tolerance
		case g.peak[i] >= cpuBound:
			harmed = harmed || waited > g.usual[i].lately+g.tolerance
		}
	}
	return harmed
}

func demands(groups []string) []demand {
	all := make([]demand, len(groups))
	for i, g := range groups {
		stat, _ := os.ReadFile(filepath.Join(g, "cpu.stat")) // a missing file reads as no demand
		pressure, _ := os.ReadFile(filepath.Join(g, "cpu.pressure"))
		all[i] = demand{
			ran:    time.Duration(figure(stat, "usage_usec ")) * time.Microsecond,
			waited: time.Duration(figure(pressure, "total=")) * time.Microsecond,
			lately: figure(pressure, "avg10=") / 100,
		}
	}
	return all
}

// figure returns the number after the first occurrence of key, or 0 if there is none.
func figure(text []byte, key string) float64 {
	_, rest, _ := strings.Cut(string(text), key)
	if end := strings.IndexAny(rest, " \n"); end >= 0 {
		rest = rest[:end]
	}
	n, _ := strconv.ParseFloat(rest, 64)
	return n
}
