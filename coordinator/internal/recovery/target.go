package recovery

import (
	"context"
	"math"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/wait"
)

// crowded is a divisor: a set prefers a host only if at least 1/crowded of the host's memory is free.
const crowded = 10

// preference ranks a host among those that have the same restore point of a workload; higher is better. The rank is
// normally the free memory. The members of a set may be recovered one by one, and must end up on the same host. They
// therefore follow a member that is already alive, and otherwise rank hosts by total memory, which their own recoveries
// do not change.
func (rc *Recovery) preference(w record.Workload, host string) int64 {
	if h, err := rc.node.Host(host); err != nil || h.Cordoned {
		return 0
	}
	facts := rc.fleet.Report(host).Facts
	otherMembers := rc.otherMembers(w)
	if len(otherMembers) == 0 {
		return facts.MemoryFree
	}
	if slices.ContainsFunc(otherMembers, func(other record.Workload) bool { return other.Owner == host && !other.Ended() }) {
		return math.MaxInt64
	}
	if facts.MemoryFree < facts.MemoryTotal/crowded {
		return 1
	}
	return facts.MemoryTotal
}

// otherMembers returns the other members of w's set, and the workloads whose points are taken together with w's.
func (rc *Recovery) otherMembers(w record.Workload) (all []record.Workload) {
	rc.node.Read(func(s *record.State) {
		all = s.SetOf(w)
		for i := 0; w.Protection != nil && i < len(w.Protection.With); i++ {
			if other, ok := s.Workloads[w.Protection.With[i]]; ok {
				all = append(all, other)
			}
		}
	})
	return all
}

// awaitTurn waits until no other member of a workload's set is being recovered, which may bring this one back
// too. The caller runs done afterwards.
func (rc *Recovery) awaitTurn(ctx context.Context, name string) (done func(), err error) {
	w, _ := rc.node.Workload(name) // the recovery reports an unknown one
	set := w.Labels[api.SetLabel]
	if set == "" {
		return func() {}, nil
	}
	if !wait.Until(ctx, 20*time.Millisecond, func() (free bool) { done, free = rc.sets.Take(set); return free }) {
		return nil, ctx.Err()
	}
	return done, nil
}

// hostOfSet returns an uncordoned host that answers, and on which another member of w's set lives; "" if there is none.
// off is a host that was declared off.
func (rc *Recovery) hostOfSet(w record.Workload, off string) string {
	var otherMembers []record.Workload
	rc.node.Read(func(s *record.State) { otherMembers = s.SetOf(w) })
	for _, other := range otherMembers {
		h, err := rc.node.Host(other.Owner)
		if err == nil && !other.Ended() && !h.Cordoned && !rc.fleet.Silent(h.Name, time.Now()) && h.Name != off {
			return h.Name
		}
	}
	return ""
}
