package address

import (
	"context"
	"net"
	"net/netip"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/network"
	"drover/worker/network/routed"
)

// inNetwork is an address in a cluster network. It is in a namespace of the tree's own, or else the host holds it.
type inNetwork struct {
	host     Host
	workload string
	addr     netip.Addr
	path     string
}

func (a inNetwork) Addr() netip.Addr { return a.addr }
func (a inNetwork) NetNS() string    { return a.path }
func (inNetwork) Connected() bool    { return true }

// answerWithin is how long Holder waits. An answer crosses the tunnel, and needs no neighbour discovery.
const answerWithin = 300 * time.Millisecond

func (a inNetwork) Holder(ctx context.Context) (string, error) {
	if other := a.host.Router.Other(a.workload, a.addr); other != "" {
		return "service " + other, nil
	}
	if host := a.host.Router.Answers(ctx, a.addr, answerWithin); host != "" {
		return "its copy on " + host, nil
	}
	return "", errs.New(errs.Refused, "nothing answers at %s through the tunnel, which may be cut: %w", a.addr, ErrUnknown)
}

// makeLink gives the address its link, and its namespace if it has one.
func (a inNetwork) makeLink(ctx context.Context, fenced bool) error {
	r := a.host.Router
	n, err := r.Network(ctx, a.addr)
	if err != nil {
		return err
	}
	if other := a.other(); other != "" {
		return errs.New(errs.Conflict, "service %s has left address %s on this host", other, a.addr).WithNext("drover unknown lists such copies")
	}
	if fenced && a.path == "" {
		if err := network.Fence(ctx, "", a.addr); err != nil {
			return err
		}
	}
	if a.path == "" {
		return r.Hold(a.addr, n.MTU)
	}
	return network.Create(ctx, a.path, network.Config{Address: netip.PrefixFrom(a.addr, a.addr.BitLen()), Veth: routed.LinkOf(a.addr), MTU: n.MTU, Fenced: fenced})
}

func (a inNetwork) Attach(ctx context.Context, fenced bool) error {
	r := a.host.Router
	if err := a.makeLink(ctx, fenced); err != nil {
		return err
	}
	if err := r.Attach(a.workload, a.addr); err != nil || fenced {
		return err
	}
	if closed, err := network.Fenced(ctx, a.path, a.addr); err != nil || closed { // only Publish lifts a fence
		return err
	}
	return r.Release(a.workload, a.addr, func() error { return nil })
}

// other returns the workload that has the address on this host, unless that is this one.
func (a inNetwork) other() string {
	if tenant := a.host.Router.Tenant(a.addr); tenant != a.workload {
		return tenant
	}
	return ""
}

func (a inNetwork) Detach(ctx context.Context) (err error) {
	if a.other() == "" {
		if err = a.host.Router.Detach(a.addr); err == nil && a.path == "" {
			err = network.Unfence(ctx, "", a.addr)
		}
	}
	if err != nil || a.path == "" {
		return err
	}
	return network.Delete(ctx, a.path)
}

// Fence changes the routes first, so that the fence drops as few packets as possible. It raises the fence even if
// changing the routes fails.
func (a inNetwork) Fence(ctx context.Context) error {
	if err := a.host.Router.Close(a.addr); err != nil {
		a.host.Log.Warn("packets for a fenced workload may be lost", "workload", a.workload, "error", err)
	}
	return network.Fence(ctx, a.path, a.addr)
}

func (a inNetwork) Withdraw(ctx context.Context) error {
	if err := a.Fence(ctx); err != nil || a.path != "" || a.other() != "" {
		return err
	}
	return network.DropAddress(ctx, a.addr)
}

// damage implements repairable. It does not check routes, which the router repairs. A workload that the record has
// given to another host is about to be fenced.
func (a inNetwork) damage(host *network.State, s State) *damage {
	r := a.host.Router
	switch {
	case s == withdrawn && a.path == "" && len(host.Addresses[a.addr]) > 0 && a.other() == "":
		return &damage{what: "the withdrawal of the address", repair: func(ctx context.Context) error { return network.DropAddress(ctx, a.addr) }}
	case s != Published || routed.Delivers(host, a.addr, a.path == "") || !r.Owns(a.workload) || a.other() != "":
		return nil
	}
	return &damage{what: "the link", repair: func(ctx context.Context) (err error) {
		if a.path == "" || host.Link(routed.LinkOf(a.addr)) == nil { // else the workload's own settings stay
			err = a.makeLink(ctx, false)
		}
		if err == nil {
			err = r.Attach(a.workload, a.addr)
		}
		if err != nil {
			return err
		}
		return r.ReleaseAgain(a.workload, a.addr)
	}}
}

func (a inNetwork) Publish(ctx context.Context) error {
	open := func() error {
		err := network.Open(ctx, a.path, a.addr)
		if err == nil {
			a.host.reachable() // while new packets still wait
		}
		return err
	}
	if err := a.host.Router.Release(a.workload, a.addr, open); err != nil {
		return err
	}
	return network.Unfence(ctx, a.path, a.addr)
}

func (a inNetwork) Timed(cgroup string) (network.TimedFence, error) {
	f := network.TimedFence{Cgroup: cgroup, Address: a.addr, NetNS: a.path}
	if a.path == "" {
		f.Link = routed.TunnelLink
	}
	return f, nil
}

func (a inNetwork) Senders(cgroup string) []network.Sender {
	if l, err := net.InterfaceByName(routed.LinkOf(a.addr)); err == nil && a.path != "" {
		return []network.Sender{{Link: l.Index}}
	}
	return groupsIn(cgroup)
}

// freedWithin is how long a host may take to hear that the last workload at an address has been removed.
const freedWithin = 3 * time.Second

// Free refuses a workload's address if Holder names somebody. In a cluster network the record gives the addresses out,
// so there the lack of an answer does not refuse.
func Free(ctx context.Context, a Address, s workload.Spec) error {
	if t, ok := a.(tracked); ok {
		a = t.repairable
	}
	in, given := a.(inNetwork)
	if given {
		ctx, cancel := context.WithTimeout(ctx, freedWithin)
		defer cancel()
		other := in.host.Router.Other(s.Name, in.addr)
		for other != "" && wait.Sleep(ctx, 20*time.Millisecond) {
			other = in.host.Router.Other(s.Name, in.addr)
		}
		if other != "" {
			return workload.AddressTaken(s, "service "+other)
		}
		return nil
	}
	who, err := a.Holder(ctx)
	if err != nil || who == "" {
		return err
	}
	return workload.AddressTaken(s, who)
}
