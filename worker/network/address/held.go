package address

import (
	"context"
	"errors"

	"golang.org/x/sys/unix"

	"drover/worker/network"
)

// held is an address that the host holds on its own link, for a tree in the host's network.
type held struct{ segment }

func (held) NetNS() string                          { return "" }
func (held) Senders(cgroup string) []network.Sender { return groupsIn(cgroup) }
func (a held) Fence(ctx context.Context) error      { return network.Fence(ctx, "", a.Addr()) }
func (a held) Publish(ctx context.Context) error    { return a.publish(ctx, "", func() {}) }

func (a held) Attach(ctx context.Context, fenced bool) error {
	if err := forgetAtBoot(a.Addr()); err != nil {
		return err
	}
	if fenced {
		if err := a.Fence(ctx); err != nil {
			return err
		}
	}
	had, err := network.HasAddress(a.Addr())
	if err == nil {
		err = network.HoldAddress(ctx, a.link, a.prefix)
	}
	if err == nil {
		a.shield()
	}
	if err != nil || had || fenced {
		return err
	}
	if closed, err := network.Fenced(ctx, "", a.Addr()); err != nil || closed { // only Publish lifts a fence
		return err
	}
	return a.announce(ctx, "") // neighbours may know the address from another host
}

// shield keeps the network's manager from removing the address. If that fails, a Checker still puts the address back.
func (a held) shield() {
	index, _ := network.HolderLink("", a.Addr())
	if err := keepForeign(index, a.Addr()); err != nil {
		a.host.Log.Warn("the network's manager may remove a workload's address for a moment", "workload", a.workload, "error", err)
	}
}

func (a held) Detach(ctx context.Context) error {
	return errors.Join(network.DropAddress(ctx, a.Addr()), network.Unfence(ctx, "", a.Addr()))
}

func (a held) Timed(cgroup string) (network.TimedFence, error) {
	link, err := network.LinkFor(a.link, a.prefix)
	return network.TimedFence{Cgroup: cgroup, Address: a.Addr(), Link: link}, err
}

func (a held) Withdraw(ctx context.Context) error {
	if err := a.Fence(ctx); err != nil || !a.canReturn() {
		return err
	}
	return network.DropAddress(ctx, a.Addr())
}

// canReturn reports whether Attach would find the address's link again. It may be the host's only one in its subnet.
func (a held) canReturn() bool {
	_, err := network.LinkFor(a.link, a.prefix)
	return err == nil
}

func (a held) damage(host *network.State, s State) *damage {
	switch has := len(host.Addresses[a.Addr()]) > 0; {
	case s == withdrawn && has && a.canReturn():
		return &damage{what: "the withdrawal of the address", repair: func(ctx context.Context) error { return network.DropAddress(ctx, a.Addr()) }}
	case s == withdrawn:
		return nil
	case has:
		return a.promotion(host)
	}
	return &damage{what: "the address", reveals: s == Published, repair: func(ctx context.Context) error {
		if err := network.HoldAddress(ctx, a.link, a.prefix); err != nil || s != Published {
			return err
		}
		return a.Publish(ctx)
	}}
}

// promotion finds an IPv4 address that has become the first of its subnet, because a manager has removed the host's own and
// added it again. The host would make its connections from an address that moves away.
func (a held) promotion(host *network.State) *damage {
	held := host.Addresses[a.Addr()][0]
	if a.Addr().Is6() || held.Flags&unix.IFA_F_SECONDARY != 0 {
		return nil
	}
	for addr, all := range host.Addresses {
		other := all[0]
		isBehind := other.LinkIndex == held.LinkIndex && other.Flags&unix.IFA_F_SECONDARY != 0 &&
			network.PrefixOf(other.IPNet).Masked() == network.PrefixOf(held.IPNet).Masked()
		if isBehind && !a.host.Ledger.knows(addr) {
			return &damage{what: "the place of the address", repair: func(context.Context) error { return network.PutFirst(other) }}
		}
	}
	return nil
}
