package servers

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/socktab"
	"drover/worker/network"
)

// bridges is what is known of the containers behind this host's bridges.
type bridges struct {
	inner     map[netip.Addr]string     // the containers, by their addresses
	host      []netip.Prefix            // this host's addresses
	takes     map[string][]netip.Addr   // the addresses that are wherever a workload is: its own, and its gateways
	flows     map[Ends]network.Flow     // their connections, by either end
	published map[netip.AddrPort]string // the containers, by where this host's programs have connected to them
}

// inspectBridges collects the addresses and connections of the containers among these workloads.
func inspectBridges(here []Workload) (b bridges, err error) {
	b = bridges{map[netip.Addr]string{}, nil, map[string][]netip.Addr{}, map[Ends]network.Flow{}, map[netip.AddrPort]string{}}
	if !slices.ContainsFunc(here, func(w Workload) bool { return w.NetNS != "" }) {
		return b, nil
	}
	if b.host, err = network.Addresses(""); err != nil {
		return b, err
	}
	for _, w := range here {
		if b.takes[w.Name] = []netip.Addr{w.Address}; w.NetNS == "" {
			continue
		}
		if err := b.inspectContainer(w); err != nil && errs.KindOf(err) != errs.NotFound { // one that has ended has none
			return b, err
		}
	}
	for _, f := range b.flows {
		if server := b.inner[f.Inner.Addr()]; server != "" && b.isHost(f.Client.Addr()) {
			b.published[f.Public] = server
		}
	}
	return b, nil
}

// inspectContainer notes one container's addresses and connections. The host tracks those that it translates, but not always
// those that stay on a bridge.
func (b *bridges) inspectContainer(w Workload) error {
	own, err := network.Addresses(w.NetNS)
	if err != nil {
		return errs.New(errs.NotFound, "%w", err)
	}
	for _, p := range own {
		b.inner[p.Addr()], b.takes[w.Name] = w.Name, append(b.takes[w.Name], p.Addr())
		for _, gateway := range b.host {
			if p.Contains(gateway.Addr()) {
				b.takes[w.Name] = append(b.takes[w.Name], gateway.Addr())
			}
		}
	}
	var sockets []socktab.TCP
	if err := network.Within(w.NetNS, func() (err error) { sockets, err = socktab.ListTCP(anyState); return err }); err != nil {
		return err
	}
	tracked, err := network.FlowsOf(own)
	for _, f := range tracked {
		b.add(f)
	}
	listeners := slices.DeleteFunc(slices.Clone(sockets), func(s socktab.TCP) bool { return s.State != unix.BPF_TCP_LISTEN })
	for _, s := range sockets {
		if _, known := b.flows[Ends{s.Local, s.Remote}]; known || !s.Remote.Addr().IsGlobalUnicast() {
			continue
		}
		client, server := s.Local, s.Remote
		if slices.ContainsFunc(listeners, func(l socktab.TCP) bool { return l.Takes(s.Local) }) {
			client, server = server, client
		}
		b.add(network.Flow{Client: client, Public: server, Inner: server})
	}
	return err
}

func (b *bridges) add(f network.Flow) {
	b.flows[Ends{f.Client, f.Public}], b.flows[Ends{f.Inner, f.Peer()}] = f, f
}

func (b *bridges) isHost(a netip.Addr) bool {
	return a.IsLoopback() || slices.ContainsFunc(b.host, func(p netip.Prefix) bool { return p.Addr() == a })
}

// survives reports whether a connection between two workloads needs no address that stays on this host.
func (b *bridges) survives(f network.Flow, one, other string) bool {
	return !slices.ContainsFunc([]netip.AddrPort{f.Client, f.Public, f.Inner, f.Peer()}, func(at netip.AddrPort) bool {
		return !at.Addr().IsLoopback() && !slices.Contains(b.takes[one], at.Addr()) && !slices.Contains(b.takes[other], at.Addr())
	})
}

// serverOf returns the workload that has accepted a connection, or "".
func (f *FoundPeers) serverOf(flow network.Flow) string {
	if !f.isHost(flow.Inner.Addr()) {
		return f.inner[flow.Inner.Addr()]
	}
	l, _ := f.listenerAt(flow.Inner)
	return l.owner
}

// tiesOfContainers returns the dependencies of containers on other workloads. It adds to unknown each address at which
// a program of the host has had a connection to a container that is already closed, so that its client has yet to be
// found.
func (f *FoundPeers) tiesOfContainers(unknown map[netip.AddrPort]bool) (ties []Tie) {
	for _, flow := range f.flows {
		t := Tie{User: f.inner[flow.Client.Addr()], Owner: f.serverOf(flow), At: flow.Public}
		if t.User != "" && t.Owner != "" && t.User != t.Owner && !slices.Contains(ties, t) {
			ties = append(ties, t)
		}
		if f.published[flow.Public] != "" && f.isHost(flow.Client.Addr()) && flow.Over() {
			unknown[flow.Public] = true
		}
	}
	return ties
}

// ThroughAddressOf returns the other workload at whose address a remote client has reached the named container, or "".
func (f *FoundPeers) ThroughAddressOf(name string, c Ends) string {
	flow, ok := f.flows[c]
	isRemote := ok && c == Ends{flow.Inner, flow.Client} && f.inner[flow.Client.Addr()] == "" && !f.isHost(flow.Client.Addr())
	if holder := f.holders[flow.Public.Addr()]; isRemote && holder != name {
		return holder
	}
	return ""
}

// across does the work of Needs for a connection that has a container at one end.
func (f *FoundPeers) across(name string, c Ends, flow network.Flow) (other string) {
	if holder := f.ThroughAddressOf(name, c); holder != "" {
		return holder
	}
	if c == (Ends{flow.Client, flow.Public}) {
		other = f.serverOf(flow)
	} else if other = f.inner[flow.Client.Addr()]; other == "" && f.isHost(flow.Client.Addr()) {
		other = f.clientOf(name, Ends{flow.Public, flow.Client})
	}
	if other == name || !f.survives(flow, name, other) {
		return ""
	}
	return other
}
