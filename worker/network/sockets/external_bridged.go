package sockets

import (
	"net/netip"
	"slices"

	"drover/engine"
	"drover/worker/network"
)

// PublishedFlows returns the connections that the host forwards to a container from its workload's address, which may be
// zero, and from those of the other members of its set. netns is the container's network, and o are the options of its dump.
func PublishedFlows(netns string, address netip.Addr, o engine.Options) (all []network.Flow, err error) {
	for _, at := range append(slices.Clip(o.SetEnds), netip.AddrPortFrom(address, 0)) {
		if at.Port() != 0 || !at.Addr().IsValid() {
			continue
		}
		flows, err := network.Flows(at.Addr())
		if err != nil {
			return nil, err
		}
		all = append(all, flows...)
	}
	if len(all) == 0 {
		return nil, nil
	}
	own, err := network.Addresses(netns)
	return slices.DeleteFunc(all, func(f network.Flow) bool {
		return !slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Addr() == f.Inner.Addr() })
	}), err
}

// SetFlows returns the connections between a container and the other members of its set, as its host tracks them. netns
// is the container's network, and o are the options of its dump.
func SetFlows(netns string, o engine.Options) ([]network.Flow, error) {
	if len(o.SetPeers) == 0 {
		return nil, nil
	}
	own, err := network.Addresses(netns)
	if err != nil {
		return nil, err
	}
	all, err := network.FlowsOf(own)
	return slices.DeleteFunc(all, func(f network.Flow) bool { return !f.Open() || !inSet(f, o) }), err
}

// inSet reports whether a flow of a container leads to another member, by addresses that the target will have too.
func inSet(f network.Flow, o engine.Options) bool {
	stays := func(at netip.AddrPort) bool {
		return !at.Addr().IsLoopback() && !slices.Contains(o.SetAddresses, at.Addr())
	}
	return (isPeer(f.Client, o) || isPeer(f.Inner, o)) && !slices.ContainsFunc([]netip.AddrPort{f.Client, f.Public, f.Inner, f.Peer()}, stays)
}

func isPeer(at netip.AddrPort, o engine.Options) bool { return slices.Contains(o.SetPeers, at.Addr()) }
