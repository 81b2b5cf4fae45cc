// Package placement chooses a workload's target: Fleet.Choose, a pure function over what the record and the heartbeats
// say of the hosts. It asks nobody; whether a host's files and CPU fit is the doctor's word, which the caller brings
// back in as Question.Exclude.
package placement

import (
	"cmp"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/workload"
)

// Question is what is to be placed.
type Question struct {
	Workload string
	Memory   int64  // bytes the target should have free; see workload.MemoryNeed
	Store    int64  // bytes of them that a target's limit for stores concerns, and that may be on its disk
	Lean     int64  // bytes that will do if the target gives the store back (workload.LeanNeed); 0 if it cannot
	Source   string // the host it is on, "" for a workload that is to be started
	Version  string // of the source's CRIU, which the target's must equal; "" does not care

	Rules   api.GroupRules    // of its group
	Mates   []string          // the host of each other member of the group
	Tried   []string          // hosts where a move of it was rolled back
	Exclude map[string]string // by host: why not it, such as the doctor's word
}

// Needing returns the question for a tree with that memory. lean says whether its move can do with workload.LeanNeed.
func (q Question) Needing(m workload.Memory, lean bool) Question {
	q.Memory, q.Store = workload.MemoryNeed(m), workload.StoreNeed(m)
	if lean {
		q.Lean = workload.LeanNeed(m)
	}
	return q
}

// Host is a host with what its own figures do not say.
type Host struct {
	*api.Host
	Workloads int   // that it owns, or that are on their way to it
	Reserved  int64 // bytes promised to moves that its figures do not know of yet
	Returning int64 // bytes that moves under way to it are about to give back
	Copies    int   // moves that use its link now
	Full      bool  // it takes no further move before one of them has ended
}

// Fleet is the hosts to choose from.
type Fleet struct {
	hosts []Host      // by name
	best  []candidate // Choose's, kept for its next call
}

// candidate is a host that can take a workload now.
type candidate struct {
	*Host
	use, crowd float64 // crowd is workloads a processor
}

// NewFleet makes a fleet of hosts, which it refers to and does not change.
func NewFleet(hosts []api.Host) *Fleet {
	f := &Fleet{hosts: make([]Host, len(hosts))}
	for i := range hosts {
		f.hosts[i].Host = &hosts[i]
	}
	slices.SortFunc(f.hosts, func(a, b Host) int { return strings.Compare(a.Name, b.Name) })
	return f
}

// Clone returns a fleet to which the caller can add what it knows, without changing f.
func (f *Fleet) Clone() *Fleet { return &Fleet{hosts: slices.Clone(f.hosts)} }

// Host returns the host of that name, for the caller to add what it knows. One that does not exist has no name.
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
	// Soon is a host that is worth waiting for, or "": it is busy with other moves, and Now is none or ranks lower.
	Soon string
}

// Choose returns the best host: by rank, and within the best rank by use. The same question always has the same answer.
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
