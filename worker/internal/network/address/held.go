package address

import (
	"context"
	"errors"

	"drover/worker/internal/network"
)

// held is an address that the host holds on its own link, for a tree in the host's network.
type held struct{ segment }

func (held) NetNS() string                          { return "" }
func (held) Senders(cgroup string) []network.Sender { return groupsIn(cgroup) }
func (a held) Fence(ctx context.Context) error      { return network.Fence(ctx, "", a.Addr()) }
func (a held) Publish(ctx context.Context) error    { return a.publish(ctx, "", func() {}) }

func (a held) Attach(ctx context.Context, fenced bool) error {
	if fenced {
		if err := a.Fence(ctx); err != nil {
			return err
		}
	}
	return network.HoldAddress(ctx, a.link, a.prefix)
}

func (a held) Detach(ctx context.Context) error {
	return errors.Join(network.DropAddress(ctx, a.Addr()), network.Unfence(ctx, "", a.Addr()))
}

func (a held) Timed(cgroup string) (network.TimedFence, error) {
	link, err := network.LinkFor(a.link, a.prefix)
	return network.TimedFence{Cgroup: cgroup, Address: a.Addr(), Link: link}, err
}
