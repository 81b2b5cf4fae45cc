package workloads

import (
	"drover/worker/cgroup"
	"drover/worker/inflight"
	"drover/worker/tree"
)

// Shut implements tree.Gated.
func (l *lent) Shut() tree.Gate { return l.h.shut(l.rec, l.rec.Spec.Address == "") }

// shut holds back new connections to r's tree; stays sets inflight.Tree.Stays. If that fails, the tree is dumped
// without a gate, which most trees do not need.
func (h *Host) shut(r record, stays bool) *inflight.Gate {
	pids, _ := cgroup.Group(r.Place.Cgroup).Pids() // the dump reports any error
	netns := h.netns(r.Spec)
	if c := r.Place.Container; c != nil {
		netns = c.NetNS()
		stays = stays && netns == ""
	}
	g, err := inflight.Shut(inflight.Tree{Name: r.Spec.Name, NetNS: netns, Pids: pids, Stays: stays})
	if err != nil {
		h.log.Warn("connections that open or close at the freeze may break", "workload", r.Spec.Name, "error", err)
	}
	return g
}
