package sockets

import (
	"encoding/binary"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/google/nftables"

	"drover/internal/linux/nft"
)

// dropRequests drops the SYNs for these listeners in the calling thread's network, until the closer is closed, this
// process dies or lifetime has passed. Connections within a tree's own network pass: it may need them to finish others.
func dropRequests(t GatedTree, listeners []inFlightSocket, lifetime time.Duration) (io.Closer, error) {
	return ownedTable("drover-gate-"+t.Name, func(c *nftables.Conn, table *nftables.Table) error {
		return addRules(c, table, listeners, t.NetNS != "", lifetime)
	})
}

// ownedTable makes a table and has fill add its rules. The table lasts until the closer is closed or this process dies.
func ownedTable(name string, fill func(*nftables.Conn, *nftables.Table) error) (io.Closer, error) {
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: name}
	c, owner, err := nft.Own(table)
	if err != nil {
		return nil, err
	}
	if err := fill(c, table); err != nil {
		owner.Close()
		return nil, err
	}
	return owner, nil
}

// addRules adds a rule for each address that is listened at, with a set of its ports whose elements expire.
func addRules(c *nftables.Conn, t *nftables.Table, listeners []inFlightSocket, passLoopback bool, lifetime time.Duration) error {
	add := inputChain(c, t)
	if passLoopback {
		add(nft.FromLoopback, nft.Accept)
	}
	var at []netip.AddrPort
	for _, l := range listeners {
		at = append(at, l.Local)
	}
	sets, err := portSets(c, t, at, lifetime)
	if err != nil {
		return err
	}
	for addr, ports := range sets {
		add(nft.IsSYN, nft.PortIn(nft.Destination, ports), listenerIs(nft.Destination, addr), nft.Drop)
	}
	return c.Flush()
}

// inputChain adds a chain for arriving packets, and returns a function that adds a rule to it.
func inputChain(c *nftables.Conn, t *nftables.Table) (add func(...nft.Part)) {
	chain := c.AddChain(&nftables.Chain{
		Table: t, Name: "in", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
	})
	return func(parts ...nft.Part) {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: slices.Concat(parts...)})
	}
}

// portSets adds a set of ports for each address. Their elements expire after lifetime, unless that is 0.
func portSets(c *nftables.Conn, t *nftables.Table, at []netip.AddrPort, lifetime time.Duration) (map[netip.Addr]*nftables.Set, error) {
	ports := map[netip.Addr][]nftables.SetElement{}
	for _, l := range at {
		ports[l.Addr()] = append(ports[l.Addr()], nftables.SetElement{Key: binary.BigEndian.AppendUint16(nil, l.Port())})
	}
	sets := map[netip.Addr]*nftables.Set{}
	for addr, elements := range ports {
		sets[addr] = &nftables.Set{
			Table: t, Name: "ports" + strconv.Itoa(len(sets)+1), ID: uint32(len(sets) + 1), // the library does not lock its own counter
			KeyType: nftables.TypeInetService, HasTimeout: lifetime > 0, Timeout: lifetime,
		}
		if err := c.AddSet(sets[addr], elements); err != nil {
			return nil, err
		}
	}
	return sets, nil
}

// listenerIs matches packets that have a listener's address on one side. A listener at :: takes IPv4 too.
func listenerIs(s nft.Side, addr netip.Addr) nft.Part {
	switch addr {
	case netip.IPv6Unspecified():
		return nil
	case netip.IPv4Unspecified():
		return nft.FamilyOf(addr)
	}
	return slices.Concat(nft.FamilyOf(addr), nft.AddressIs(s, addr))
}
