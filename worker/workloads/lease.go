package workloads

import (
	"drover/internal/workload"
	"drover/worker/network"
)

// Brief returns what is recorded of a workload, zero if it is not here. Unlike Get it reads nothing of the tree.
func (h *Host) Brief(name string) workload.Status {
	e, err := h.known(name)
	if err != nil {
		return workload.Status{}
	}
	r := h.record(e)
	return workload.Status{Name: name, Spec: r.Spec, Epoch: r.Epoch, State: r.State, Cgroup: r.Place.Cgroup}
}

// TimedFence returns the fence for a tree's lease, not yet raised.
func (h *Host) TimedFence(st workload.Status) (f network.TimedFence, err error) {
	f = network.TimedFence{Cgroup: st.Cgroup, Address: prefix(st.Spec).Addr(), NetNS: h.netns(st.Spec)}
	if f.Address.IsValid() && f.NetNS == "" {
		f.Link, err = network.LinkFor(st.Spec.Link, prefix(st.Spec))
	}
	return f, err
}
