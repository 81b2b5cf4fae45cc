package cgroup

import (
	"math"
	"sync"
	"time"
)

// meterOver is the least time over which a Meter averages. Each change of its value makes a heartbeat longer.
const meterOver = 5 * time.Second

// Meter measures the recent CPU use of a workload. The zero value is ready to use.
type Meter struct {
	mu      sync.Mutex
	of      time.Time
	last    usage
	percent int
}

// Percent returns the CPU use of the groups together, in per cent of one CPU. started is the tree's start time: when it
// changes, the tree is new, and counts as idle until it has been measured twice.
func (m *Meter) Percent(groups []Group, started, now time.Time) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	same := !m.last.at.IsZero() && started.Equal(m.of)
	if same && now.Sub(m.last.at) < meterOver {
		return m.percent
	}
	sum := usage{at: now}
	for _, g := range groups {
		u, _ := g.usage() // a tree without a cgroup has ended
		sum.used += u.used
	}
	if m.percent = 0; same {
		m.percent = max(0, int(math.Round(100*sum.since(m.last))))
	}
	m.of, m.last = started, sum
	return m.percent
}
