package recovery

import (
	"math"

	"drover/coordinator/record"
)

// crowded is the part of a host's memory that must be free for a consistent set to prefer it.
const crowded = 10

// preference ranks the hosts that have the same restore point of a workload; more is better. It is their free memory.
// The members of a consistent set are recovered one by one and must agree, so they follow one that has been recovered,
// and otherwise go by the size of the hosts, which their recoveries do not change.
func (rc *Recovery) preference(w record.Workload, host string) int64 {
	if h, err := rc.node.Host(host); err != nil || h.Cordoned {
		return 0
	}
	facts := rc.fleet.Report(host).Facts
	if w.Protection == nil || len(w.Protection.With) == 0 {
		return facts.MemoryFree
	}
	for _, name := range w.Protection.With {
		if other, err := rc.node.Workload(name); err == nil && other.Owner == host && !other.Ended() {
			return math.MaxInt64
		}
	}
	if facts.MemoryFree < facts.MemoryTotal/crowded {
		return 1
	}
	return facts.MemoryTotal
}
