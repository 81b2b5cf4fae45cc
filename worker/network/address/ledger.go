package address

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"

	"drover/internal/linux/nft"
	"drover/worker/network"
)

// State is what an address should be like on this host.
type State int

const (
	unknown State = iota
	absent
	Published
	Fenced
	withdrawn
)

// Ledger remembers what was last asked of each address, so that a Checker can compare that with the host. While a Checker
// is open, each fence in the host's network has a twin that no firewall can remove. The zero value is ready for use.
type Ledger struct {
	checked atomic.Bool

	mu sync.Mutex
	of map[location]*entry
}

// location identifies an address. Workloads in the host's network that have the same one also have the same fence.
type location struct {
	netns string
	addr  netip.Addr
}

// entry is the state of one address.
type entry struct {
	mu      sync.Mutex // is held while the address is changed
	state   State
	version uint64 // counts the calls that have set state
	twin    *nft.Twin
}

func (l *Ledger) entry(a Address) *entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := location{a.NetNS(), a.Addr()}
	if l.of == nil {
		l.of = map[location]*entry{}
	}
	if l.of[at] == nil {
		l.of[at] = &entry{}
	}
	return l.of[at]
}

// knows reports whether a workload has had an address in the host's network.
func (l *Ledger) knows(addr netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.of[location{"", addr}] != nil
}

// tracked is an Address that notes each call in a Ledger. The state is noted first, so a Checker completes a call that
// has failed.
type tracked struct {
	repairable
	host     Host
	workload string
}

func (a tracked) change(f func(*entry) error) error {
	e := a.host.Ledger.entry(a)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.version++
	return f(e)
}

// lacksTwin reports whether an address that is fenced in the host's network has no twin of its fence yet.
func (a tracked) lacksTwin(e *entry) bool {
	return a.NetNS() == "" && e.state >= Fenced && e.twin == nil && a.host.Ledger.checked.Load()
}

// raiseTwinLocked gives a fence its twin, if it lacks one. A Checker tries again after a failure, and reports it.
func (a tracked) raiseTwinLocked(e *entry) (err error) {
	if a.lacksTwin(e) {
		e.twin, err = network.RaiseTwin(a.Addr())
	}
	return err
}

// isAnothers reports whether another workload has this address in the host's network, so that calls leave it alone.
func (a tracked) isAnothers() bool {
	in, routed := a.repairable.(inNetwork)
	return routed && in.path == "" && in.other() != ""
}

func (a tracked) Attach(ctx context.Context, fenced bool) error {
	if a.isAnothers() {
		return a.repairable.Attach(ctx, fenced)
	}
	return a.change(func(e *entry) error {
		if fenced || e.state >= Fenced { // only Publish lifts a fence
			e.state = Fenced
		} else {
			e.state = Published
		}
		_ = a.raiseTwinLocked(e)
		return a.repairable.Attach(ctx, fenced)
	})
}

func (a tracked) Detach(ctx context.Context) error {
	if a.isAnothers() {
		return a.repairable.Detach(ctx)
	}
	return a.change(func(e *entry) error {
		err := a.repairable.Detach(ctx)
		e.twin.Close()
		e.state, e.twin = absent, nil
		return err
	})
}

func (a tracked) Fence(ctx context.Context) error {
	err := a.change(func(e *entry) error {
		e.state = max(e.state, Fenced)
		return a.repairable.Fence(ctx)
	})
	if a.NetNS() == "" {
		a.host.Go(func(context.Context) { _ = a.change(a.raiseTwinLocked) }) // the blackout does not wait for it
	}
	return err
}

func (a tracked) Withdraw(ctx context.Context) error {
	return a.change(func(e *entry) error {
		e.state = withdrawn
		_ = a.raiseTwinLocked(e)
		return a.repairable.Withdraw(ctx)
	})
}

func (a tracked) Publish(ctx context.Context) error {
	return a.change(func(e *entry) error {
		if e.state == withdrawn && a.NetNS() == "" {
			if err := a.repairable.Attach(ctx, true); err != nil {
				return err
			}
		}
		e.twin.Lift()
		e.state, e.twin = Published, nil
		return a.repairable.Publish(ctx)
	})
}

// Assume sets the state of an address that an earlier worker has left, unless this one has used it already.
func Assume(a Address, s State) {
	if a, ok := a.(tracked); ok {
		_ = a.change(func(e *entry) error {
			if e.state == unknown {
				e.state = s
			}
			return nil
		})
	}
}

// IsOnlyFenced reports whether an address is fenced, and not withdrawn.
func IsOnlyFenced(a Address) (is bool) {
	if a, ok := a.(tracked); ok {
		e := a.host.Ledger.entry(a)
		e.mu.Lock()
		defer e.mu.Unlock()
		is = e.state == Fenced
	}
	return is
}
