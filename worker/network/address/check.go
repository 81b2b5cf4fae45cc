package address

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/host"
	"drover/worker/network"
)

// repairable is an Address that can find and put back what other software has removed, apart from its fence.
type repairable interface {
	Address
	// damage returns what is not as it should be in that state, or nil. It changes nothing.
	damage(host *network.State, s State) *damage
}

// damage is something that is wrong with an address.
type damage struct {
	what   string // such as "the address"
	repair func(context.Context) error
	// reveals says that the repair lets this host answer at the address again.
	reveals bool
}

// repairsAtOnce bounds the addresses that are repaired side by side. A repair may wait for other machines' answers.
const repairsAtOnce = 32

// Checker compares the addresses of a Ledger with the host, and repairs them. It is used by one goroutine at a time.
type Checker struct {
	ledger  *Ledger
	changes *network.Changes
	again   bool // the last check has left something open
}

// NewChecker begins to check a ledger, which has one Checker at most. The caller closes it.
func NewChecker(l *Ledger) *Checker {
	l.checked.Store(true)
	return &Checker{ledger: l, changes: network.WatchChanges()}
}

// Close removes the fences' twins (see nft.Twin). The fences themselves stay.
func (c *Checker) Close() {
	c.changes.Close()
	c.ledger.checked.Store(false)
	c.ledger.mu.Lock()
	all := slices.Collect(maps.Values(c.ledger.of))
	c.ledger.mu.Unlock()
	for _, e := range all {
		e.mu.Lock()
		e.twin.Lift()
		e.twin = nil
		e.mu.Unlock()
	}
}

// subject is an address as it was when a check began.
type subject struct {
	tracked
	entry     *entry
	state     State
	version   uint64
	lacksTwin bool
}

// Check repairs these addresses, and returns the problems that remain. It reads the host's network only if that has
// changed, and enters only the namespaces that are fenced or damaged. It holds up a move only in order to repair.
func (c *Checker) Check(ctx context.Context, all []Address) (problems []reason.Reason) {
	changed := c.changes.Occurred() || c.again
	subjects := c.subjects(all)
	var hostName *network.State
	var fences map[netip.Addr]bool
	if changed && len(subjects) > 0 {
		var err error
		if hostName, err = network.ReadState(); err == nil {
			fences, err = network.HostFences()
		}
		if err != nil {
			c.again = true
			return []reason.Reason{host.Unrepaired("the services' addresses", err)}
		}
	}
	var mu sync.Mutex
	var repairs errgroup.Group
	repairs.SetLimit(repairsAtOnce)
	for _, s := range subjects {
		if found := s.damages(hostName, fences); len(found) > 0 {
			repairs.Go(func() error {
				done, problem := s.repair(ctx, found)
				mu.Lock()
				defer mu.Unlock()
				c.again, problems = c.again || !done, append(problems, problem...)
				return nil
			})
		}
	}
	_ = repairs.Wait() // none returns an error
	return problems
}

// subjects returns those addresses that should exist. One that is being changed is left to the next check.
func (c *Checker) subjects(all []Address) (some []subject) {
	c.again = false
	for _, a := range all {
		a, ok := a.(tracked)
		if !ok {
			continue
		}
		e := c.ledger.entry(a)
		if !e.mu.TryLock() {
			c.again = true
			continue
		}
		if e.state > absent {
			some = append(some, subject{a, e, e.state, e.version, a.lacksTwin(e)})
		}
		e.mu.Unlock()
	}
	return some
}

// damages returns what is wrong with an address, its fence first. host is nil if the host's network is as it was.
func (s subject) damages(host *network.State, fences map[netip.Addr]bool) (all []damage) {
	inHost := s.NetNS() == ""
	if s.state >= Fenced && (host != nil || !inHost) {
		if intact, err := network.FenceIntact(s.NetNS(), s.Addr()); !intact && errs.KindOf(err) != errs.NotFound {
			all = append(all, damage{what: "the fence", repair: func(ctx context.Context) error { return network.Fence(ctx, s.NetNS(), s.Addr()) }})
		}
	}
	if s.lacksTwin {
		all = append(all, damage{what: "the second fence", repair: func(context.Context) error { return s.raiseTwinLocked(s.entry) }})
	}
	if host == nil {
		return all
	}
	if s.state == Published && inHost && fences[s.Addr()] { // a firewall has loaded rules that were saved during a move
		all = append(all, damage{what: "the firewall's rules for the address", repair: func(ctx context.Context) error { return network.Unfence(ctx, "", s.Addr()) }})
	}
	if d := s.damage(host, s.state); d != nil {
		all = append(all, *d)
	}
	return all
}

// errChanged says that an address has been changed since it was found damaged.
var errChanged = errors.New("it has changed meanwhile")

// repair reports whether all damages are gone, and otherwise the problem, if there is one.
func (s subject) repair(ctx context.Context, all []damage) (done bool, problem []reason.Reason) {
	for _, d := range all {
		var err error
		if d.reveals {
			err = s.stillFree(ctx)
		}
		s.entry.mu.Lock()
		if s.entry.version != s.version {
			err = errChanged
		} else if err == nil {
			err = d.repair(ctx)
		}
		s.entry.mu.Unlock()
		switch {
		case errors.Is(err, errChanged):
			return false, nil
		case err != nil:
			return false, []reason.Reason{host.Unrepaired(d.what+" of "+s.workload, err)}
		}
		s.host.Log.Info("a part of a workload's network was missing or changed, and is repaired", "workload", s.workload, "part", d.what)
	}
	return true, nil
}

// stillFree fails if another machine has taken the address. It may be the workload's successor.
func (s subject) stillFree(ctx context.Context) error {
	who, err := s.Holder(ctx)
	if who == "" || who == workload.ThisHost {
		return errs.Except(err, ErrUnknown)
	}
	return errs.New(errs.Conflict, "%s has gone from this host, and %s answers there now", s.Addr(), who).
		WithNext("take the address from that machine, and the host takes it back")
}
