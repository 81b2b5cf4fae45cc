// Package networks adds, removes and lists cluster networks, steers their encryption, and finds the traffic that depends
// on a host. Heartbeats bring the routes to the hosts. Start with Networks.
package networks

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/wait"
)

// Networks answers a leader's calls about networks.
type Networks struct {
	node  *node.Node
	fleet *fleet.Fleet
}

// New returns the Networks for a new leadership term.
func New(n *node.Node, f *fleet.Fleet) *Networks { return &Networks{n, f} }

// List returns all networks, by name.
func (ns *Networks) List(ctx context.Context) (all []api.Network, err error) {
	if err := ns.node.Fresh(ctx); err != nil {
		return nil, err
	}
	ns.node.Read(func(s *record.State) {
		members := map[string]int{}
		for _, w := range s.Workloads {
			members[w.Spec.Network]++
		}
		lacking := map[string]string{}
		for name := range s.Hosts {
			if why := ns.lacks(s, name); why != "" {
				lacking[name] = why
			}
		}
		encrypted, waits := s.Routing.Tunnel.Encryption == routes.Encrypted, ""
		if why := whyPending(s, ns.heard); why != nil {
			waits = why.Error()
		}
		for _, n := range s.Routing.Networks {
			all = append(all, api.Network{Network: n, Workloads: members[n.Name], Encrypted: encrypted, EncryptionWaits: waits, Lacking: lacking})
		}
	})
	return all, nil
}

// notYet is the result of lacks for a host that will get the networks with its next heartbeats.
const notYet = "it has not taken the networks yet"

// lacks says why a host does not route the cluster's networks, or returns "".
func (ns *Networks) lacks(s *record.State, host string) string {
	switch facts := ns.fleet.Report(host).Facts; {
	case ns.fleet.Silent(host, time.Now()):
		return "it does not answer"
	case facts.Tunnel.Problem != "":
		return facts.Tunnel.Problem
	case facts.Tunnel.Number == 0 || s.Hosts[host].Tunnel.Number == 0 || facts.Routes.Line != s.RoutesVersion().Line:
		return notYet
	}
	return ""
}

// takenWithin is how long Add waits for the hosts. Each needs three heartbeats for the first network.
const takenWithin = 8 * time.Second

// AddNetwork implements api.Calls.
func (ns *Networks) AddNetwork(ctx context.Context, n routes.Network) (api.Network, error) {
	if err := n.Check(); err != nil {
		return api.Network{}, err
	}
	var have routes.Network
	var err error
	ns.node.Read(func(s *record.State) {
		have, _ = s.Network(n.Name) // it may be new
		if n.MTU = cmp.Or(n.MTU, have.MTU); have.MTU == 0 {
			n.MTU, err = ns.chooseMTU(s, n.MTU)
		}
	})
	if err == nil && have.Name == "" {
		err = ns.checkRange(ctx, n)
	}
	if err == nil && have != n {
		err = ns.node.Record(ctx, record.NetworkAdd{Network: n})
	}
	if err != nil {
		return api.Network{}, err
	}
	await(ctx, takenWithin, func() []string { return ns.behind(nil) })
	all, err := ns.List(ctx)
	for _, one := range all {
		if one.Name == n.Name {
			return one, nil
		}
	}
	return api.Network{}, cmp.Or(err, error(errs.New(errs.Conflict, "network %s has just been removed", n.Name)))
}

// chooseMTU checks that the hosts' links can carry the requested MTU. If asked is 0, it returns the largest MTU that
// all carry in one piece, and at most what Ethernet leaves, because a path may be narrower than the links at its ends.
// routes.MinMTU is always accepted, since packets can be fragmented.
func (ns *Networks) chooseMTU(s *record.State, asked int) (int, error) {
	encryption := cmp.Or(s.Routing.Tunnel.Encryption, routes.Encrypted)
	mtu := cmp.Or(asked, routes.EthernetMTU-encryption.Overhead(netip.IPv4Unspecified()))
	for _, h := range node.Sorted(s.Hosts) {
		t := ns.fleet.Report(h.Name).Facts.Tunnel
		if t.MTU == 0 {
			continue
		}
		like := t.Tunnel.Addr()
		if asked > routes.MinMTU && encryption.Needs(asked, like) > t.MTU {
			return 0, errs.New(errs.Refused, "the link of host %s has an MTU of %d, which leaves %d for a network",
				h.Name, t.MTU, max(t.MTU-encryption.Overhead(like), routes.MinMTU)).WithNext("raise it, or leave out --mtu")
		}
		if asked == 0 {
			mtu = min(mtu, max(min(t.MTU, routes.EthernetMTU)-encryption.Overhead(like), routes.MinMTU))
		}
	}
	return mtu, nil
}

// RemoveNetwork implements api.Calls.
func (ns *Networks) RemoveNetwork(ctx context.Context, name string) error {
	return ns.node.Record(ctx, record.NetworkRemove{Name: name})
}

// followWithin is how long a call waits for the hosts to take a change of the routes, and to say so.
const followWithin = 3 * time.Second

// Await waits briefly for the hosts to apply the current routes, and returns the hosts that have not. It ignores the
// hosts in except.
func (ns *Networks) Await(ctx context.Context, except ...string) (late []string) {
	var now routes.Version
	var used bool
	ns.node.Read(func(s *record.State) { now, used = s.RoutesVersion(), len(s.Routing.Networks) > 0 })
	if !used {
		return nil
	}
	return await(ctx, followWithin, func() []string {
		return slices.DeleteFunc(ns.behind(&now), func(h string) bool { return slices.Contains(except, h) })
	})
}

func await(ctx context.Context, within time.Duration, late func() []string) (hosts []string) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	wait.Until(ctx, 50*time.Millisecond, func() bool { hosts = late(); return len(hosts) == 0 })
	return hosts
}

// behind returns the hosts that will have newer routes after their next heartbeats. If since is not nil, only changes up
// to that version count.
func (ns *Networks) behind(since *routes.Version) (hosts []string) {
	ns.node.Read(func(s *record.State) {
		want := *cmp.Or(since, new(s.RoutesVersion()))
		for _, h := range node.Sorted(s.Hosts) {
			have := ns.fleet.Report(h.Name).Facts.Routes
			if why := ns.lacks(s, h.Name); why == notYet || why == "" && have.Count < want.Count {
				hosts = append(hosts, h.Name)
			}
		}
	})
	return hosts
}
