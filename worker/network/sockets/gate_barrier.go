package sockets

import (
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/internal/linux/socktab"
	"drover/worker/network"
)

// Barrier keeps the clients of a starting program out, while the program can use the network. It outlasts this process,
// but not a boot. Loopback passes, except to an address that the host holds for the program.
type Barrier struct {
	Workload string
	NetNS    string     // "" is the host's
	Address  netip.Addr // takes no TCP connection at any port; it may be zero
	TCP, UDP []netip.AddrPort
	// Mutes also keeps the TCP ports from sending to other machines. A restored program has connections there.
	Mutes bool
}

func (b Barrier) table() *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyINet, Name: "drover-starting-" + b.Workload}
}

// change replaces the barrier's table by what fill adds, in one transaction.
func (b Barrier) change(fill func(*nftables.Conn) error) error {
	return network.Within(b.NetNS, func() error {
		c, done, err := nft.Open()
		if err != nil {
			return err
		}
		defer done()
		c.DelTable(c.AddTable(b.table()))
		if err := fill(c); err != nil {
			return err
		}
		return c.Flush()
	})
}

// Raise puts the barrier up. It is idempotent.
func (b Barrier) Raise() error {
	err := b.change(func(c *nftables.Conn) error {
		_, err := b.fill(c, c.AddTable(b.table()))
		return err
	})
	return errs.WrapAs(errs.Failed, err, "keep the clients of service %s out", b.Workload)
}

// Lift removes the barrier, if it is up.
func (b Barrier) Lift() error {
	err := b.change(func(*nftables.Conn) error { return nil })
	if err != nil && errs.KindOf(err) == errs.NotFound { // it has gone with its namespace
		return nil
	}
	return errs.WrapAs(errs.Failed, err, "remove the barrier of service %s", b.Workload)
}

// DestroyOrphans removes the connections that a killed program has left at the barrier's ports. They would linger for
// minutes, and keep the same connections from being restored here again.
func (b Barrier) DestroyOrphans() error {
	all, err := socktab.ListTCP(socktab.Connected)
	if err != nil {
		return err
	}
	isBarred := func(end netip.AddrPort) bool {
		return slices.ContainsFunc(b.TCP, func(at netip.AddrPort) bool { return socktab.TCP{Local: at}.Takes(end) })
	}
	return socktab.DestroyTCP(slices.DeleteFunc(all, func(s socktab.TCP) bool {
		return s.Inode != 0 || !isBarred(s.Local) && !(s.Remote.Addr().IsLoopback() && isBarred(s.Remote))
	}))
}

// fill adds the rules to a table, and returns their chains. They come before NAT, which forwards a container's ports.
func (b Barrier) fill(c *nftables.Conn, t *nftables.Table) (chains []*nftables.Chain, _ error) {
	local, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	chain := func(name string, hook *nftables.ChainHook) *nftables.Chain {
		added := c.AddChain(&nftables.Chain{Table: t, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: nftables.ChainPriorityRaw})
		chains = append(chains, added)
		return added
	}
	add := func(to *nftables.Chain, parts ...nft.Part) {
		c.AddRule(&nftables.Rule{Table: t, Chain: to, Exprs: slices.Concat(parts...)})
	}
	in := chain("in", nftables.ChainHookPrerouting)
	add(in, nft.FromLoopback, nft.Accept)
	if b.Address.IsValid() {
		add(in, nft.IsSYN, listenerIs(nft.Destination, b.Address), nft.Drop)
	}
	if b.Address.IsValid() && b.NetNS == "" {
		add(chain("out", nftables.ChainHookOutput), nft.IsSYN, listenerIs(nft.Destination, b.Address), nft.Drop)
	}
	if b.Mutes {
		out := chain("mute", nftables.ChainHookOutput)
		add(out, nft.ToLoopback, nft.Accept)
		for _, at := range b.TCP {
			if at.Addr().IsValid() { // else it is a container's, whose packets are forwarded
				add(out, nft.IsTCP, nft.PortIs(nft.Source, at.Port()), listenerIs(nft.Source, at.Addr()), nft.Drop)
			}
		}
	}
	for _, kind := range []struct {
		packets nft.Part
		at      []netip.AddrPort
	}{{nft.IsSYN, b.TCP}, {nft.IsUDP, b.UDP}} {
		for _, at := range kind.at {
			for _, addr := range reachedAt(at.Addr(), local) {
				add(in, kind.packets, nft.PortIs(nft.Destination, at.Port()), listenerIs(nft.Destination, addr), nft.Drop)
			}
		}
	}
	return chains, nil
}

// reachedAt returns the addresses that lead to a listener. A wildcard in a rule would also match what the host forwards.
func reachedAt(listener netip.Addr, local []net.Addr) (all []netip.Addr) {
	if listener.IsValid() && !listener.IsUnspecified() {
		return []netip.Addr{listener}
	}
	for _, a := range local {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && !prefix.Addr().IsLoopback() {
			all = append(all, prefix.Addr().Unmap())
		}
	}
	return all
}
