package workloads

import (
	"context"
	"errors"
	"io"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/internal/network"
	"drover/worker/internal/network/routed"
)

// Brief returns what is recorded of a workload, zero if it is not here. Unlike Get it reads nothing of the tree.
func (h *Host) Brief(name string) workload.Status {
	e, err := h.known(name)
	if err != nil {
		return workload.Status{}
	}
	filling := e.filling.Load() // first: it is cleared after the tree's end is recorded
	r := h.record(e)
	again := r.Armed(h.boot) || r.IsSource() && r.Cold != nil // a rollback starts another tree, which needs the lease
	return workload.Status{
		Name: name, Spec: r.Spec, Epoch: r.Epoch, State: r.State, Cgroup: r.Place.Cgroup, Restartable: again,
		End: r.End, Filling: filling,
	}
}

// TimedFence returns the fence for a tree's lease, not yet raised.
func (h *Host) TimedFence(st workload.Status) (f network.TimedFence, err error) {
	return h.here.Address(st.Spec).Timed(st.Cgroup)
}

// Mute drops what the named workloads send out of a link of this host, until the result is closed.
func (h *Host) Mute(link string, names []string) (io.Closer, error) {
	var senders []network.Sender
	tunnelled := false
	for _, name := range names {
		if r := h.store.Get(name); r.Listed() { // else it has gone meanwhile
			senders = append(senders, h.here.Address(r.Spec).Senders(r.Place.Cgroup)...)
			tunnelled = tunnelled || r.Spec.Network != ""
		}
	}
	muted, err := network.Mute(link, senders)
	if err != nil || !tunnelled {
		return muted, err
	}
	inside, err := network.Mute(routed.TunnelLink, senders) // on the link, the tunnel's packets are all the host's
	if err != nil {
		return nil, errors.Join(err, muted.Close())
	}
	return closers{muted, inside}, nil
}

type closers []io.Closer

func (all closers) Close() (err error) {
	for _, c := range all {
		err = errors.Join(err, c.Close())
	}
	return err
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
		for wait.Sleep(ctx, 100*time.Millisecond) {
			check()
		}
	}()
	return ctx, func() { cancel(nil) }
}
