package session

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"drover/engine"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/internal/meeting"
	"drover/worker/internal/network"
	"drover/worker/internal/network/inflight"
	"drover/worker/internal/tree"
)

// The points at which the sources of a set meet in each attempt to freeze, and those at which its targets meet.
//
// A connection between two members survives only if neither runs from when the first is dumped. Otherwise the other
// could write to it and close it, and no dump would have that data.
const (
	allCopied   meeting.Point = "copied"       // no container waits on the target while another member copies; passed once
	allGranted  meeting.Point = "granted"      // nobody holds back connections before all may freeze
	allDrained  meeting.Point = "drained"      // nobody starts CRIU before that
	allCaughtUp meeting.Point = "caught up"    // nobody stands still while another copies
	firstFrozen meeting.Point = "first frozen" // only if some freeze before the others; see pairs.Order
	allFrozen   meeting.Point = "frozen"
	allClear    meeting.Point = "clear"  // of connections in flight; from here on no dump is repeated
	allDumped   meeting.Point = "dumped" // only those wait that have a volume in common
	allStaged   meeting.Point = "staged"
	allHeld     meeting.Point = "held"
)

// meet waits for the other members of the set. If one of them repeats its freeze, the error makes this one do so too.
func (s *source) meet(ctx context.Context, points ...meeting.Point) error {
	for _, p := range points {
		if err := s.met(s.set.Meet(ctx, p)); err != nil {
			return err
		}
	}
	return nil
}

// met returns the error of meet for that of a meeting.
func (s *source) met(err error) error {
	if errors.Is(err, meeting.ErrAgain) {
		return errs.New(errs.Failed, "%w: %w", err, engine.ErrMoment)
	} else if err != nil {
		s.deserted.Store(errors.Is(err, meeting.ErrLeft))
	}
	return err
}

// awaitVerdict delays the failure of a member that has failed only because another has, so that the verdict names the
// cause. The tree runs meanwhile.
func (s *source) awaitVerdict(ctx context.Context) {
	if s.deserted.Load() {
		<-ctx.Done()
	}
}

// beforeFreeze catches up with the running tree, and waits until the other members have.
func (s *source) beforeFreeze(ctx context.Context) error {
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	return s.meetRunning(ctx)
}

// meetRunning waits until all members are ready to freeze, and then for this one's turn. It then diverts the tree's
// packets, so that the tree has read its last datagram when it is frozen.
func (s *source) meetRunning(ctx context.Context) error {
	if err := s.meet(ctx, allCaughtUp); err != nil {
		return err
	}
	if err := s.awaitClients(ctx); err != nil {
		return err
	}
	s.divert(tree.Diversion.All)
	return nil
}

// mates returns the inventories of the other members.
func (s *source) mates() (all []workerapi.Inventory) {
	for _, id := range s.req.With {
		if mate, err := s.host.find(id); err == nil { // else the set will not meet
			all = append(all, mate.req.Inventory)
		}
	}
	return all
}

// setEnds returns engine.Options.SetEnds.
func (s *source) setEnds() (ends []netip.AddrPort) {
	for _, mate := range s.mates() {
		ends = append(ends, tcpPorts(mate)...)
		if own, err := netip.ParsePrefix(mate.Spec.Address); err == nil {
			ends = append(ends, netip.AddrPortFrom(own.Addr(), 0))
		}
	}
	if s.set != nil {
		ends = append(ends, tcpPorts(s.req.Inventory)...)
	}
	return ends
}

// lockSet keeps the members of a set from talking over this host's loopback until all are rebuilt. A restored socket
// would otherwise get a reset from a peer that does not exist yet. The caller runs held once its tree is held, and unlock
// in any case.
func (t *target) lockSet(ctx context.Context) (held, unlock func(), err error) {
	member := t.host.sets.Join(t.req.Migration, t.req.With)
	t.set = member
	held = func() { _ = member.Meet(ctx, allHeld) } // if another has failed, the verdict is ABORT
	ports := tcpPorts(t.req.Inventory)
	if member == nil || len(ports) == 0 {
		return held, member.Leave, nil
	}
	if err := network.PrimeLoopback(); err != nil {
		t.log.Warn("a connection within the set may stall for 3 s after the move", "error", err)
	}
	lock, err := inflight.Lock(t.req.Spec.Name, ports)
	if err != nil {
		member.Leave()
		return nil, nil, err
	}
	return held, func() {
		member.Leave()
		t.host.background.Go(func() { lock.Close() }) // it waits for the kernel, and the blackout must not
	}, nil
}

// takeTurn keeps the restores of a set from spoiling each other, until done is called. A tree with users of its own gets
// its thread ids through the host's counter, and any thread that another restore starts just then would take one.
func (t *target) takeTurn() (done func()) {
	turns := &t.host.setRestores
	switch {
	case len(t.req.With) == 0:
		return func() {}
	case slices.ContainsFunc(t.req.Inventory.Hardening, func(setting string) bool { return strings.HasPrefix(setting, "PrivateUsers") }):
		turns.Lock()
		return turns.Unlock
	}
	turns.RLock()
	return turns.RUnlock
}

// tcpPorts returns where a tree listens in its host's network. For a container on a bridge those are its published ports.
func tcpPorts(inv workerapi.Inventory) (ports []netip.AddrPort) {
	for _, l := range inv.Listeners {
		if addr, err := netip.ParseAddr(l.Address); err == nil && strings.HasPrefix(l.Proto, "tcp") {
			ports = append(ports, netip.AddrPortFrom(addr, uint16(l.Port)))
		}
	}
	return ports
}
