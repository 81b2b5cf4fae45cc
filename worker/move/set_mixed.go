package move

import (
	"context"
	"errors"
	"slices"
	"time"

	"drover/engine"
	"drover/internal/model/migration"
	"drover/worker/service"
)

// In a mixed set some members move live and the others cold.
//
// On the source the cold members stop first, while the live ones still run. So a cold client can use its servers to the
// end, and a live client finds its connections closed as at any restart of its server. New connections to an address of the
// set wait from before the first stop. The live members then freeze, and the cold ones only follow their barriers.
//
// On the target no client can reach any member until the journal has WriteServes for each cold one. A failed start can
// therefore take the whole set back, with the memory and connections of the live members. Those stay held meanwhile, unless
// a cold one may need them: then they run with their address fenced, and a barrier before their ports.

// isMixed reports whether the session's set has live and cold members.
func (s *session) isMixed() bool { return len(s.req.Restarting) > 0 }

// coldMembers returns the other members that move cold.
func (s *session) coldMembers() []migration.ID {
	if !s.isMixed() && s.req.Options.IsCold() {
		return s.req.With
	}
	return slices.DeleteFunc(slices.Clone(s.req.Restarting), func(id migration.ID) bool { return id == s.req.Migration })
}

// lendsAddress reports whether live members may have connections at the address of this one, which moves cold.
func (s *session) lendsAddress() bool {
	spec := s.req.Spec
	return s.isMixed() && spec.Address != "" && !spec.HasOwnNetwork() && !spec.IsContainer()
}

// awaitStops lets the cold members stop, and waits until they have. The tree is a live member's, and runs meanwhile.
func (set *sourceSet) awaitStops(ctx context.Context) error {
	if !set.s.isMixed() {
		return nil
	}
	set.reachStopsFrom(0)
	return set.wait(ctx, stoppedAbove(0))
}

// stopBesideLive calls stop once the live members may freeze, and then lets them go on without this one.
func (c *coldSource) stopBesideLive(ctx context.Context, stop func() error) error {
	set := c.src.set
	defer set.awaitVerdict(ctx)
	if err := set.wait(ctx, allGranted); err != nil {
		return err
	}
	if c.src.lendsAddress() && c.src.req.Spec.Network == "" { // in a cluster network they would wait for a restore
		c.gate = &connectionGate{s: c.src.session, network: c.src.tree, background: &c.src.ending}
		c.gate.holdRequests()
	}
	if err := set.stopInOrder(ctx, stop); err != nil {
		return err
	}
	if c.src.lendsAddress() {
		if err := c.fenceForLive(ctx); err != nil {
			return err
		}
	}
	set.member.Follow()
	return nil
}

// fenceForLive fences the address when the live members freeze. Until then their connections have to finish.
func (c *coldSource) fenceForLive(ctx context.Context) error {
	c.src.set.member.Reach(allDrained)
	if err := c.src.set.wait(ctx, allCaughtUp); err != nil && !errors.Is(err, engine.ErrMoment) {
		return err
	}
	if c.gate != nil {
		c.gate.divert(service.Diversion.All)
	}
	return c.src.tree.Fence(ctx)
}

// barPorts keeps clients from the ports that a live member has at its host's addresses, until awaitCold.
func (l *liveTarget) barPorts(ctx context.Context) error {
	ports := l.t.req.Inventory.ForCold().Listeners
	if !l.t.isMixed() || len(ports) == 0 || l.t.req.Spec.HasOwnNetwork() {
		return nil
	}
	return l.t.reservation.Bar(ctx, ports)
}

// heldForColdWithin is how long a live member stays held for cold ones that it is not known to need. One of them may need it.
const heldForColdWithin = 5 * time.Second

// awaitServers returns when the held tree of a live member is to run.
func (l *liveTarget) awaitServers(ctx context.Context) error {
	t := l.t
	defer t.timeWait()()
	if len(t.req.Spec.Shared()) > 0 { // no RECLAIM could undo what it writes there
		return t.awaitStarts(ctx, startJournaled, false)
	}
	if err := t.awaitStarts(ctx, startProbed, true); err != nil || l.hasColdClient() {
		return err
	}
	patient, cancel := context.WithTimeout(ctx, heldForColdWithin)
	defer cancel()
	err := t.awaitStarts(patient, startJournaled, false)
	if patient.Err() != nil && ctx.Err() == nil {
		return nil
	}
	return err
}

// hasColdClient reports whether a cold member has a higher rank, and so may need this one for its start.
func (l *liveTarget) hasColdClient() bool {
	return slices.ContainsFunc(l.t.coldMembers(), func(id migration.ID) bool {
		other, err := l.t.host.find(id)
		return err == nil && other.req.Options.Rank > l.t.req.Options.Rank
	})
}

// awaitCold lets clients reach a live member once all cold ones are sure to serve.
func (l *liveTarget) awaitCold(ctx context.Context) error {
	waited := l.t.timeWait()
	err := l.t.awaitStarts(ctx, startJournaled, false)
	waited()
	if err != nil {
		return err
	}
	if err := l.t.reservation.Unbar(); err != nil {
		return err
	}
	l.letClientsIn(ctx)
	return nil
}
