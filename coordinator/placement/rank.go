package placement

import (
	"math"
	"slices"
)

// rank orders hosts by what matters more than their use; less is better. From its highest bits down: a move there was
// rolled back; its consistent set is elsewhere; members of the group on the host; members in its domain; how soon the host
// is drained.
type rank uint64

const lowestRank rank = math.MaxUint64

// ranking ranks hosts for one question.
type ranking struct {
	q                *Question
	onHost, inDomain map[string]rank // members of the group
}

func (f *Fleet) ranking(q *Question) ranking {
	r := ranking{q: q}
	if q.Rules.Apart == "" || len(q.Mates) == 0 {
		return r
	}
	r.onHost, r.inDomain = map[string]rank{}, map[string]rank{}
	for _, host := range q.Mates {
		r.onHost[host]++
		r.inDomain[q.Rules.Domain(host, f.Host(host).Labels)]++
	}
	return r
}

func (r *ranking) of(h *Host) (n rank) {
	if slices.Contains(r.q.Tried, h.Name) {
		n = 1 << 62
	}
	if len(r.q.With) > 0 && !slices.Contains(r.q.With, h.Name) {
		n |= 1 << 61
	}
	if r.onHost != nil {
		n |= r.onHost[h.Name]<<32 | r.inDomain[r.q.Rules.Domain(h.Name, h.Labels)]<<2
	}
	// Any host that is still to be drained costs one more move. To fill the last of them first would save nothing.
	switch {
	case h.DrainsNext == 1:
		n |= 2
	case h.DrainsNext > 1:
		n |= 1
	}
	return n
}

// Crowds reports whether moving to host would separate the workload from its group less well than now.
func (f *Fleet) Crowds(host string, q Question) bool {
	q.Tried, q.With = nil, nil
	r := f.ranking(&q)
	return r.of(f.Host(host))>>2 > r.of(f.Host(q.Source))>>2
}
