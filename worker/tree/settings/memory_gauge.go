package settings

import (
	"sync"
	"time"

	"drover/internal/model/workload"
)

const (
	// atOnce is the resident memory, in bytes, of the largest tree that is measured while the caller waits. Larger
	// trees are measured in the background.
	atOnce = 1 << 30
	// share limits measuring a tree to 1/share of the time.
	share = 100
)

// MemoryGauge caches a recent measurement of one tree's memory. The zero value is ready to use.
type MemoryGauge struct {
	mu   sync.Mutex
	last workload.Memory
	next time.Time // the earliest time of the next measurement
	busy bool
}

// Read returns the tree's memory use. It measures again if a measurement is due and calm is true; pass false during a
// move. resident, the sum of the resident sets, is used until the first measurement.
func (g *MemoryGauge) Read(pids []int, resident int64, calm bool) workload.Memory {
	g.mu.Lock()
	if calm && !g.busy && !time.Now().Before(g.next) {
		g.busy = true
		g.mu.Unlock()
		if resident <= atOnce {
			g.measure(pids)
		} else {
			go g.measure(pids)
		}
		g.mu.Lock()
	}
	defer g.mu.Unlock()
	if g.next.IsZero() {
		return workload.Memory{Distinct: resident, Apart: resident}
	}
	return g.last
}

func (g *MemoryGauge) measure(pids []int) {
	begun := time.Now()
	m := MemoryOf(pids)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.last, g.busy, g.next = m, false, time.Now().Add(share*time.Since(begun))
}
