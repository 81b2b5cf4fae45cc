package session

import (
	"context"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/worker/internal/meeting"
	"drover/worker/internal/tree/pairs"
)

// meetAndLook is meet, and also looks at the unix sockets of the set, once for all members. The sight is nil for a tree
// that moves alone.
func (s *source) meetAndLook(ctx context.Context, p meeting.Point) (*pairs.Sight, error) {
	if s.set == nil {
		return nil, nil //nolint:nilnil // there is nothing to see
	}
	own := pairs.Tree{Name: s.req.Spec.Name}
	if t := s.tree.Tree(); s.req.Spec.Traits().SetNetwork {
		own.Pids, own.NetNS = proc.Tree(t.Pid, t.Cgroup), proc.Path(t.Pid, "ns/net")
	} else if !s.req.Inventory.OwnNetNS {
		own.Pids = proc.Tree(t.Pid, t.Cgroup)
	}
	sight, err := meeting.Pool(ctx, s.set, p, own, pairs.Inspect)
	if err == nil {
		s.order.Learn(sight)
	}
	return sight, s.met(err)
}

// awaitClients lets the running tree serve the members that freeze first, until their connections are accepted.
func (s *source) awaitClients(ctx context.Context) error {
	if !s.order.Staged() || s.order.First(s.req.Spec.Name) {
		return nil
	}
	err := s.meet(ctx, firstFrozen)
	if err == nil {
		s.order.AwaitAccepted(ctx)
	}
	return err
}

// meetFrozen waits until all members are frozen, and adds this one's unix connections with the others to its images.
func (s *source) meetFrozen(ctx context.Context) error {
	s.set.Bring(firstFrozen, nil)
	sight, err := s.meetAndLook(ctx, allFrozen)
	if sight == nil {
		return err
	}
	ends, err := sight.Ends(s.req.Spec.Name)
	if err != nil {
		return err
	}
	return pairs.Write(filepath.Join(s.dir, "dump"), ends)
}

// lendTo makes this process the engine.Lender of a member's restore. The caller runs done after the restore.
func (t *target) lendTo(inherit map[string]*os.File) (done func(), err error) {
	if t.set == nil {
		return func() {}, nil
	}
	fd, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return nil, errs.New(errs.Failed, "open a pidfd of the worker: %w", err)
	}
	self := os.NewFile(uintptr(fd), "pidfd")
	inherit[engine.Lender] = self
	return func() { self.Close() }, nil
}

// meetStaged waits until the other members have arrived, if the restore needs them, and makes the unix connections with
// them. The caller runs release after the restore.
func (t *target) meetStaged(ctx context.Context) (release func(), err error) {
	release = func() {}
	if t.set == nil {
		return release, nil
	}
	images := t.reservation.Images()
	own, err := pairs.Load(images)
	if err != nil {
		return release, err
	}
	if t.req.Spec.Traits().SetNetwork {
		own.NetNS = t.reservation.Process().NetNS()
	}
	type connected struct {
		pairs.Sockets
		err error
	}
	var all connected
	if len(own.Ends) == 0 && !t.inCompany {
		t.set.Bring(allStaged, own)
	} else if all, err = meeting.Pool(ctx, t.set, allStaged, own, func(trees []pairs.Arrived) (c connected) {
		c.Sockets, c.err = pairs.Connect(trees)
		return c
	}); err != nil {
		<-ctx.Done() // the verdict names the member that has failed
		return release, err
	}
	if all.err != nil {
		return release, all.err
	}
	return all.Pass(images, own.Ends)
}
