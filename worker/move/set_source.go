package move

import (
	"context"
	"errors"
	"sync/atomic"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/worker/barrier"
	"drover/worker/network/sockets"
	"drover/worker/service"
)

// sourceSet keeps a source in step with the other members of its set. For a tree that moves alone it never waits.
type sourceSet struct {
	s    *session
	tree *service.Source

	member        *barrier.Member     // nil if the tree moves alone
	order         sockets.FreezeOrder // the order in which the members freeze
	sharesVolumes bool                // the tree has volumes in common with other members
	otherFailed   atomic.Bool         // the freeze has failed because another member has
}

// alone reports whether the tree moves without a set.
func (set *sourceSet) alone() bool { return set.member == nil }

// shareVolumes divides the volumes that the tree has in common among the members.
func (set *sourceSet) shareVolumes(ctx context.Context) error {
	c, err := set.s.commonVolumes(ctx)
	set.sharesVolumes = c != nil
	if !set.sharesVolumes {
		return err
	}
	return set.tree.ShareVolumes(ctx, c)
}

// wait blocks until all members have reached p. If one of them repeats its freeze, the error makes this one do so too.
func (set *sourceSet) wait(ctx context.Context, p barrier.Point) error {
	return set.translate(set.member.Wait(ctx, p))
}

// translate turns a barrier's request for another attempt into engine.ErrMoment, and notes if another member has failed.
func (set *sourceSet) translate(err error) error {
	if errors.Is(err, barrier.ErrAgain) {
		return errs.New(errs.Failed, "%w: %w", err, engine.ErrMoment)
	} else if err != nil {
		set.otherFailed.Store(errors.Is(err, barrier.ErrLeft))
	}
	return err
}

// awaitVerdict delays the failure of a member that has failed only because another has, so that the verdict names the
// cause. The tree runs meanwhile.
func (set *sourceSet) awaitVerdict(ctx context.Context) {
	if set.otherFailed.Load() {
		<-ctx.Done()
	}
}

// waitAndInspect waits at p, and then lists the Unix sockets of the set, once for all members. It returns nil for a tree
// that moves alone.
func (set *sourceSet) waitAndInspect(ctx context.Context, p barrier.Point) (*sockets.PairSight, error) {
	if set.member == nil {
		return nil, nil //nolint:nilnil // there is no set
	}
	own := sockets.PairedTree{Name: set.s.req.Spec.Name}
	if t := set.tree.Tree(); set.s.req.Spec.Traits().SetNetwork {
		own.Pids = proc.Tree(t.Pid, t.Cgroup)
		own.NetNS = proc.Path(t.Pid, "ns/net")
	} else if !set.s.req.Inventory.OwnNetNS {
		own.Pids = proc.Tree(t.Pid, t.Cgroup)
	}
	sockets, err := barrier.Pool(ctx, set.member, p, own, sockets.InspectPairs)
	if err == nil {
		set.order.Learn(sockets)
	}
	return sockets, set.translate(err)
}

// awaitClients lets the running tree serve the members that freeze first, until their connections are accepted.
func (set *sourceSet) awaitClients(ctx context.Context) error {
	if !set.order.Staged() || set.order.First(set.s.req.Spec.Name) {
		return nil
	}
	err := set.wait(ctx, firstFrozen)
	if err == nil {
		set.order.AwaitAccepted(ctx)
	}
	return err
}

// waitFrozen waits until all members are frozen, and adds this one's unix connections with the others to its images.
func (set *sourceSet) waitFrozen(ctx context.Context, images string) error {
	set.member.Contribute(firstFrozen, nil)
	sight, err := set.waitAndInspect(ctx, allFrozen)
	if sight == nil {
		return err
	}
	ends, err := sight.Ends(set.s.req.Spec.Name)
	if err == nil && !set.s.req.Spec.ResetConnections && !set.s.req.Options.ResetConnections {
		err = sight.NoLookups(set.s.req.Spec.Name)
	}
	if err != nil {
		return err
	}
	return sockets.WritePairs(images, ends)
}

// waitDumped waits until no member's dump changes the tree's files any more. CRIU makes links to deleted files.
func (set *sourceSet) waitDumped(ctx context.Context) error {
	if !set.sharesVolumes {
		set.member.Contribute(allDumped, nil)
		return nil
	}
	defer set.awaitVerdict(ctx)
	defer set.s.timeWait()()
	return set.wait(ctx, allDumped)
}
