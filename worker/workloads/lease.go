package workloads

import (
	"context"
	"time"

	"drover/internal/errs"
	"drover/internal/freezer"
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

// errFrozen says why a restore point is not taken.
var errFrozen = errs.New(errs.Conflict, "the tree is frozen: its lease has ended")

// whileThawed returns a context that ends with errFrozen once a tree's lease has frozen it. A tracker would wait for
// each frozen thread in turn, and meanwhile keep the hosts that store its points from taking those of the next owner.
func (h *Host) whileThawed(ctx context.Context, e *entry) (context.Context, func()) {
	group := h.record(e).Place.Cgroup
	if _, leased := freezer.Left(group); !leased {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	check := func() {
		if freezer.Lapsed(group) || h.record(e).State == workload.Fenced {
			cancel(errFrozen)
		}
	}
	check()
	go func() {
		for {
			select {
			case <-time.After(100 * time.Millisecond):
				check()
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
