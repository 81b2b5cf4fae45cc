package recovery

import (
	"sync"

	"drover/coordinator/api"
	"drover/coordinator/placement"
)

// DrillsAtOnce is how many workloads are restored side by side on one host.
const DrillsAtOnce = 4

// reservations tracks the slots and memory that this leader's drills use on each host. The zero value is ready to use.
type reservations struct {
	mu     sync.Mutex
	count  map[string]int   // by host
	memory map[string]int64 // by host: bytes
}

// enter reserves a slot and need bytes on a host until leave is called. If the host is full it returns the reason, and
// whether other drills run there.
func (r *reservations) enter(h api.Host, workload string, need int64) (leave func(), why string, others bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	others = r.count[h.Name] > 0
	if r.count[h.Name] >= DrillsAtOnce {
		return nil, "others are drilled on " + h.Name, true
	}
	asked := placement.Host{Host: &h, Reserved: r.memory[h.Name]}
	if not, ok := asked.Fit(placement.Question{Workload: workload, Memory: need}); !ok {
		return nil, not.String(), others
	}
	if r.count == nil {
		r.count, r.memory = map[string]int{}, map[string]int64{}
	}
	r.count[h.Name]++
	r.memory[h.Name] += need
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.count[h.Name]--
		r.memory[h.Name] -= need
	}, "", others
}
