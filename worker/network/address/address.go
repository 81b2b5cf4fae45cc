package address

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"

	"drover/internal/model/workload"
	"drover/worker/network"
	"drover/worker/network/queue"
	"drover/worker/network/routed"
)

// Address is where clients reach a workload. All methods are idempotent, also across a crash.
type Address interface {
	// Addr returns the address, or the zero Addr if the workload has none of its own.
	Addr() netip.Addr
	// NetNS returns the path of the network namespace that Attach makes, or "" if the tree uses the host's.
	NetNS() string
	// Connected reports whether the tree's packets can leave its namespace.
	Connected() bool
	// Holder names the machine that answers at the address, or returns "" if it has asked and none does. An error, such
	// as ErrUnknown, never means that the address is free.
	Holder(ctx context.Context) (who string, err error)

	// Attach sets the address up on this host. If fenced is set, no other machine sees it until Publish.
	Attach(ctx context.Context, fenced bool) error
	// Detach removes the address with its fence.
	Detach(ctx context.Context) error
	// Fence drops all packets to and from the address, without touching a socket.
	Fence(ctx context.Context) error
	// Withdraw is Fence for a copy whose workload lives elsewhere. An address that the host holds is also given up, so that
	// the copy stays hidden without its fence. A fenced Attach brings it back.
	Withdraw(ctx context.Context) error
	// Publish lifts the fence, and makes the network deliver to this host.
	Publish(ctx context.Context) error

	// Timed returns the fence that the end of a lease raises around the tree in that cgroup. It is not armed yet.
	Timed(cgroup string) (network.TimedFence, error)
	// Senders returns the criteria that distinguish the packets of the tree in a cgroup from all others.
	Senders(cgroup string) []network.Sender
}

// ErrUnknown says that this host has no way to ask who has an address.
var ErrUnknown = errors.New("this host cannot ask who has the address")

// Host is what addresses need of their host.
type Host struct {
	Dir    string // for network namespaces
	Prober *network.Prober
	Router *routed.Router // may be nil if no workload is in a cluster network
	Ledger *Ledger        // may be nil if nothing checks the addresses
	Log    *slog.Logger
	// Go runs work in the background, until the worker ends.
	Go func(work func(context.Context))
	// Reachable is called by Publish once the fence has opened, and before its slower steps. It may be nil.
	Reachable func()
	// New replaces Of in tests of moves. It may be nil.
	New func(workload.Spec) Address
}

func (h Host) reachable() {
	if h.Reachable != nil {
		h.Reachable()
	}
}

// Of returns the address of a valid spec. It changes nothing.
func (h Host) Of(s workload.Spec) Address {
	if h.New != nil {
		return h.New(s)
	}
	prefix, err := netip.ParsePrefix(s.Address)
	if err != nil {
		return none{}
	}
	if h.Ledger == nil {
		return h.at(s, prefix)
	}
	return tracked{h.at(s, prefix), h, s.Name}
}

func (h Host) at(s workload.Spec, prefix netip.Prefix) repairable {
	if addr, ok := s.Routed(); ok && h.Router != nil {
		a := inNetwork{host: h, workload: s.Name, addr: addr}
		if s.HasOwnNetwork() {
			a.path = filepath.Join(h.Dir, s.Name)
		}
		return a
	}
	on := segment{host: h, workload: s.Name, link: s.Link, prefix: prefix}
	if !s.HasOwnNetwork() {
		return held{on}
	}
	gateway, _ := netip.ParseAddr(s.Gateway) // there may be none
	own := namespace{on, filepath.Join(h.Dir, s.Name), gateway}
	if s.Link == network.Nowhere {
		return isolated{own}
	}
	return macvlan{own}
}

// QueuePlace returns where the packets for an address can wait in a blackout, if it is in a shared segment.
func QueuePlace(a Address) (at queue.Place, ok bool) {
	if t, is := a.(tracked); is {
		a = t.repairable
	}
	switch a.(type) {
	case macvlan, held:
		return queue.Place{Addr: a.Addr(), NetNS: a.NetNS(), Own: a.NetNS() != ""}, true
	}
	return at, false
}

// Isolate changes a spec so that its tree gets an address which nothing can reach. A tree that has used its host's
// network keeps this host's address.
func Isolate(s *workload.Spec) error {
	if s.Link = network.Nowhere; s.Address != "" {
		return nil
	}
	own, err := network.HostAddress()
	if s.Address = "192.0.2.1/24"; own.IsValid() { // the first is reserved for documentation, so unused
		s.Address = own.String()
	}
	return err
}
