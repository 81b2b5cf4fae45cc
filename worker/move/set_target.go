package move

import (
	"context"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/worker/barrier"
	"drover/worker/network"
	"drover/worker/network/sockets"
)

// targetSet keeps a live move's target in step with the other members of its set. For a tree that moves alone it never
// waits.
type targetSet struct {
	t      *target
	member *barrier.Member // nil if the tree moves alone
}

// join enters the set, and keeps its members from talking over this host's loopback until all are restored. A restored
// socket would otherwise get a reset from a peer that does not exist yet. The caller runs held once its tree is held, and
// unlock in any case.
func (set *targetSet) join(ctx context.Context) (held, unlock func(), err error) {
	member := set.t.host.sets.Join(set.t.req.Migration, set.t.req.With)
	set.member = member
	held = func() {
		defer set.t.timeWait()()
		_ = member.Wait(ctx, allHeld) // if another has failed, the verdict is ABORT
	}
	ports := tcpPorts(set.t.req.Inventory)
	if member == nil || len(ports) == 0 {
		return held, member.Leave, nil
	}
	if err := network.PrimeLoopback(); err != nil {
		set.t.log.Warn("a connection within the set may stall for 3 s after the move", "error", err)
	}
	lock, err := sockets.LockPorts(set.t.req.Spec.Name, ports)
	if err != nil {
		member.Leave()
		return nil, nil, err
	}
	return held, func() {
		member.Leave()
		set.t.host.background.Go(func() { lock.Close() }) // it waits for the kernel, and the blackout must not
	}, nil
}

// takeTurn keeps the restores of a set from disturbing each other, until done is called. A tree with its own user
// namespace gets its thread ids by setting the host's last pid, and a thread that another restore starts just then would
// take one of them.
func (set *targetSet) takeTurn() (done func()) {
	defer set.t.timeWait()()
	turns := &set.t.host.setRestores
	switch {
	case len(set.t.req.With) == 0:
		return func() {}
	case slices.ContainsFunc(set.t.req.Inventory.Hardening, func(setting string) bool { return strings.HasPrefix(setting, "PrivateUsers") }):
		turns.Lock()
		return turns.Unlock
	}
	turns.RLock()
	return turns.RUnlock
}

// passDescriptors adds a pidfd of the worker to inherit. Through it the restore fetches the sockets that waitStaged
// creates later. The caller runs done after the restore.
func (set *targetSet) passDescriptors(inherit map[string]*os.File) (done func(), err error) {
	if set.member == nil {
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

// waitStaged waits until the other members have arrived, if the restore needs them, and makes the unix connections with
// them. The caller runs release after the restore.
func (set *targetSet) waitStaged(ctx context.Context) (release func(), err error) {
	release = func() {}
	if set.member == nil {
		return release, nil
	}
	defer set.t.timeWait()()
	images := set.t.reservation.Images()
	own, err := sockets.LoadPairs(images)
	if err != nil {
		return release, err
	}
	if set.t.req.Spec.Traits().SetNetwork {
		own.NetNS = set.t.reservation.NetNS()
	}
	type connected struct {
		sockets.PairSockets
		err error
	}
	var all connected
	if len(own.Ends) == 0 && !set.t.sharesVolumes {
		set.member.Contribute(allStaged, own)
	} else if all, err = barrier.Pool(ctx, set.member, allStaged, own, func(trees []sockets.ArrivedPairs) (c connected) {
		c.PairSockets, c.err = sockets.ConnectPairs(trees)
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
