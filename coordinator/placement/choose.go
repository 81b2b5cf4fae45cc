// Package placement chooses a workload's target. Fleet.Choose is a pure function of the record and the heartbeats. The
// doctor checks whether a host's files and CPU fit, and the caller passes its refusals in Question.Exclude.
package placement

import (
	"cmp"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/workload"
)

// Question describes a workload to place.
type Question struct {
	Workload string
	Memory   int64  // bytes the target should have free; see workload.MemoryNeed
	Store    int64  // the store's part of Memory, which has its own limit and may spill
	Lean     int64  // bytes needed with workload.LeanNeed; 0 if that is not possible
	Source   string // the host it is on, "" for a workload that is to be started
	Version  string // the source's CRIU version, which must match; "" for any

	Rules   api.GroupRules    // of its group
	Mates   []string          // the host of each other member of the group
	With    []string          // the hosts to which other members of its consistent set have gone or are going
	Tried   []string          // hosts where a move of it was rolled back
	Exclude map[string]string // excluded hosts with reasons, such as the doctor's refusals
	Only    []string          // if there are any, all other hosts are excluded
}

// Needing returns q with the memory needs of a tree. lean allows workload.LeanNeed.
func (q Question) Needing(m workload.Memory, lean bool) Question {
	q.Memory, q.Store = workload.MemoryNeed(m), workload.StoreNeed(m)
	if lean {
		q.Lean = workload.LeanNeed(m)
	}
	return q
}

// Host extends a host's own report with the coordinator's bookkeeping.
type Host struct {
	*api.Host
	Workloads int   // that it owns, or that are on their way to it
	Reserved  int64 // bytes reserved for moves that its report does not include yet
	Returning int64 // bytes that its incoming moves are about to free
	Copies    int   // moves that use its link now
	Full      bool  // it is at its limit of concurrent moves
}

// Fleet is the hosts to choose from.
type Fleet struct {
	hosts []Host      // by name
	best  []candidate // buffer reused by Choose
}

// candidate is a host that can take a workload now.
type candidate struct {
	*Host
	use, crowd float64 // crowd is workloads a processor
}

// NewFleet returns a fleet that refers to hosts without modifying them.
func NewFleet(hosts []api.Host) *Fleet {
	f := &Fleet{hosts: make([]Host, len(hosts))}
	for i := range hosts {
		f.hosts[i].Host = &hosts[i]
	}
	slices.SortFunc(f.hosts, func(a, b Host) int { return strings.Compare(a.Name, b.Name) })
	return f
}

// Clone returns a copy whose bookkeeping is independent of f's.
func (f *Fleet) Clone() *Fleet { return &Fleet{hosts: slices.Clone(f.hosts)} }

// Host returns the named host for the caller to update. For an unknown name it returns a host with an empty Name.
func (f *Fleet) Host(name string) *Host {
	i, ok := slices.BinarySearchFunc(f.hosts, name, func(h Host, name string) int { return strings.Compare(h.Name, name) })
	if !ok {
		return &Host{Host: new(api.Host)}
	}
	return &f.hosts[i]
}

// CountWorkloads adds to each host the workloads that it owns.
func (f *Fleet) CountWorkloads(owned func(host string) int) {
	for i := range f.hosts {
		f.hosts[i].Workloads += owned(f.hosts[i].Name)
	}
}

// Choice is the answer to a Question.
type Choice struct {
	Now string // the best host that can take the workload now, "" if none can
	// Soon is a host that is busy with other moves but worth waiting for, because Now is empty or ranks lower. It may
	// be "".
	Soon string
}

// Choose returns the best host by rank and then by utilization. It is deterministic.
func (f *Fleet) Choose(q Question) (c Choice) {
	ranks := f.ranking(&q)
	now, soon, best := lowestRank, lowestRank, f.best[:0]
	for i := range f.hosts {
		h := &f.hosts[i]
		fit := h.fit(&q)
		if fit > isUnheard {
			continue
		}
		switch r := ranks.of(h); {
		case fit > fitsLean || h.Full:
			if r < soon {
				soon, c.Soon = r, h.Name
			}
		case r < now:
			now, best = r, append(best[:0], h.candidate(&q))
		case r == now:
			best = append(best, h.candidate(&q))
		}
	}
	if soon >= now {
		c.Soon = ""
	}
	f.best, c.Now = best, leastUsed(best)
	return c
}

// What adds to a host's use, as parts of its memory.
const (
	loadWeight = 0.5 // processors that are all busy
	copyWeight = 0.1 // each copy that comes in
	leanWeight = 1.0 // a tree waits longer for its pages where the store is given back
	// closeEnough is by how much hosts may differ and count as equally used.
	closeEnough = 0.1
)

// candidate says how used the host would be with the workload, in parts of its size.
func (h *Host) candidate(q *Question) candidate {
	free, processors := h.Facts.MemoryFree-h.Reserved, float64(max(1, h.Facts.CPUs))
	use := 1 - float64(free-q.Memory+q.Store)/float64(h.Facts.MemoryTotal) + copyWeight*float64(h.Copies)
	if free < q.Memory {
		use += leanWeight
	}
	if load := h.Facts.Load1; load > 0 {
		use += loadWeight * min(1, load/processors)
	}
	return candidate{h, use, float64(h.Workloads) / processors}
}

// leastUsed returns, of the hosts that are about the least used, one with an idle link and few workloads.
func leastUsed(all []candidate) string {
	if len(all) == 0 {
		return ""
	}
	best := slices.MinFunc(all, func(a, b candidate) int { return cmp.Compare(a.use, b.use) })
	limit := best.use + closeEnough
	for _, c := range all {
		if c.use <= limit && c.before(best) {
			best = c
		}
	}
	return best.Name
}

func (c candidate) before(other candidate) bool {
	switch {
	case c.Copies != other.Copies:
		return c.Copies < other.Copies
	case c.crowd != other.crowd:
		return c.crowd < other.crowd
	}
	return c.use < other.use
}
