package inflight

import (
	"encoding/binary"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
)

// dropRequests drops the SYNs for these listeners in the calling thread's network, until the closer is closed, this
// process dies or lifetime has passed. Connections within a tree's own network pass: it may need them to finish others.
func dropRequests(t Tree, listeners []socket, lifetime time.Duration) (io.Closer, error) {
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
func addRules(c *nftables.Conn, t *nftables.Table, listeners []socket, passLoopback bool, lifetime time.Duration) error {
	add := inputChain(c, t)
	if passLoopback {
		add(expr.VerdictAccept, viaLoopback())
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
		add(expr.VerdictDrop, requests(), portIn(destination, ports), addressIs(destination, addr))
	}
	return c.Flush()
}

// inputChain adds a chain for arriving packets, and returns a function that adds a rule to it.
func inputChain(c *nftables.Conn, t *nftables.Table) (add func(expr.VerdictKind, ...[]expr.Any)) {
	chain := c.AddChain(&nftables.Chain{
		Table: t, Name: "in", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
	})
	return func(verdict expr.VerdictKind, matches ...[]expr.Any) {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: append(slices.Concat(matches...), &expr.Verdict{Kind: verdict})})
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
			Table: t, Name: "ports" + strconv.Itoa(len(sets)+1), KeyType: nftables.TypeInetService, HasTimeout: lifetime > 0, Timeout: lifetime,
		}
		if err := c.AddSet(sets[addr], elements); err != nil {
			return nil, err
		}
	}
	return sets, nil
}

// end is one end of a packet's way. In the headers, the destination's address and port follow the source's.
type end uint32

const (
	source end = iota
	destination
)

func viaLoopback() []expr.Any {
	return meta(expr.MetaKeyIIFTYPE, binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_LOOPBACK)...)
}

// requests matches the first segment of a connection.
func requests() []expr.Any {
	const flagsAt, syn, ack = 13, 0x02, 0x10
	return append(meta(expr.MetaKeyL4PROTO, unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flagsAt, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{syn | ack}, Xor: []byte{0}},
		&expr.Cmp{Register: 1, Data: []byte{syn}},
	)
}

// portIn matches segments that have one of these ports at that end.
func portIn(e end, ports *nftables.Set) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2 * uint32(e), Len: 2},
		&expr.Lookup{SourceRegister: 1, SetName: ports.Name, SetID: ports.ID},
	}
}

// addressIs matches packets that have a listener's address at that end. One at :: takes IPv4 too.
func addressIs(e end, addr netip.Addr) []expr.Any {
	family, at, size := meta(expr.MetaKeyNFPROTO, unix.NFPROTO_IPV6), uint32(8), uint32(addr.BitLen()/8)
	if addr.Is4() {
		family, at = meta(expr.MetaKeyNFPROTO, unix.NFPROTO_IPV4), 12
	}
	switch addr {
	case netip.IPv6Unspecified():
		return nil
	case netip.IPv4Unspecified():
		return family
	}
	return append(family,
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: at + size*uint32(e), Len: size},
		&expr.Cmp{Register: 1, Data: addr.AsSlice()},
	)
}

func meta(key expr.MetaKey, value ...byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Register: 1, Data: value}}
}
