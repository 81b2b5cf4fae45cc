package address

import (
	"context"
	"net/netip"

	"drover/internal/errs"
	"drover/worker/network"
)

// namespace is an address in a network namespace that drover makes for the tree.
type namespace struct {
	segment
	path    string
	gateway netip.Addr
}

func (a namespace) NetNS() string                    { return a.path }
func (a namespace) Detach(ctx context.Context) error { return network.Delete(ctx, a.path) }
func (a namespace) Fence(ctx context.Context) error  { return network.Fence(ctx, a.path, a.Addr()) }

func (a namespace) Attach(ctx context.Context, fenced bool) error {
	return network.Create(ctx, a.path, network.Config{Address: a.prefix, Gateway: a.gateway, Link: a.link, Fenced: fenced})
}

func (a namespace) Timed(cgroup string) (network.TimedFence, error) {
	return network.TimedFence{Cgroup: cgroup, Address: a.Addr(), NetNS: a.path}, nil
}

func (a namespace) Senders(cgroup string) []network.Sender {
	if mac := network.HolderMAC(a.path, a.Addr()); mac != nil {
		return []network.Sender{{MAC: mac}}
	}
	return groupsIn(cgroup)
}

// isolated is a namespace whose link leads nowhere, as in a drill.
type isolated struct{ namespace }

func (isolated) Connected() bool                        { return false }
func (isolated) Holder(context.Context) (string, error) { return "", nil }
func (a isolated) Withdraw(ctx context.Context) error   { return a.Fence(ctx) }
func (isolated) damage(*network.State, State) *damage   { return nil }
func (a isolated) Publish(ctx context.Context) error    { return a.publish(ctx, a.path, func() {}) }

// macvlan is a namespace whose link is a macvlan on the host's.
type macvlan struct{ namespace }

func (a macvlan) Fence(ctx context.Context) error {
	err := a.namespace.Fence(ctx)
	if err == nil {
		a.host.Go(a.routeHost) // keep route changes out of the blackout
	}
	return err
}

func (a macvlan) Withdraw(ctx context.Context) error { return a.Fence(ctx) }

// damage implements repairable. It enters the namespace only if the host's route to it is gone, as it also is when the
// host's link was removed.
func (a macvlan) damage(host *network.State, s State) *damage {
	if s != Published || host.RoutesHome(a.Addr()) {
		return nil
	}
	switch gone, err := network.Disconnected(a.path, a.Addr()); {
	case err != nil:
	case gone:
		return &damage{what: "the link", reveals: true, repair: func(ctx context.Context) error {
			if err := a.Attach(ctx, false); err != nil {
				return err
			}
			return a.Publish(ctx)
		}}
	case network.NeedsHome(a.prefix, a.link):
		return &damage{what: "the host's route to the address", repair: func(ctx context.Context) error { return network.RestoreHome(ctx, a.path, a.prefix, a.link) }}
	}
	return nil
}

func (a macvlan) Publish(ctx context.Context) error {
	return a.publish(ctx, a.path, func() {
		a.routeHost(ctx)
		// Otherwise the switches learn of groups that were joined behind the fence only when they next ask.
		if err := network.ReportGroups(a.path); err != nil && errs.KindOf(err) != errs.NotFound {
			a.host.Log.Warn("switches may not send a workload its multicast groups at once", "workload", a.workload, "error", err)
		}
	})
}

// routeHost routes this host's own traffic to the namespace, unless that is fenced. Remote clients do not depend on it.
func (a macvlan) routeHost(ctx context.Context) {
	if err := network.Home(ctx, a.path, a.prefix, a.link); err != nil && ctx.Err() == nil && errs.KindOf(err) != errs.NotFound {
		a.host.Log.Warn("this host may not reach a workload on it", "workload", a.workload, "address", a.prefix.String(), "error", err)
	}
}
