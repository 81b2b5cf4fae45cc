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
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// dropRequests drops the SYNs for these listeners in the calling thread's network, until the closer is closed, this
// process dies or lifetime has passed. Connections within a tree's own network pass: it may need them to finish others.
func dropRequests(t Tree, listeners []socket, lifetime time.Duration) (io.Closer, error) {
	var owner *netlink.Conn
	c, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error {
		owner = c
		return nil
	}))
	if err != nil {
		return nil, err
	}
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "drover-gate-" + t.Name}
	if err = addOwnedTable(owner, table); err == nil {
		err = addRules(c, table, listeners, t.NetNS != "", lifetime)
	}
	if err != nil {
		owner.Close()
		return nil, err
	}
	return owner, nil
}

// addOwnedTable makes a table that goes when its netlink socket is closed (NFT_TABLE_F_OWNER, since Linux 5.12). The
// library cannot give a table flags.
func addOwnedTable(c *netlink.Conn, t *nftables.Table) error {
	const owned = 2
	attributes, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_TABLE_NAME, Data: []byte(t.Name + "\x00")},
		{Type: unix.NFTA_TABLE_FLAGS, Data: binary.BigEndian.AppendUint32(nil, owned)},
	})
	if err != nil {
		return err
	}
	message := func(kind netlink.HeaderType, flags netlink.HeaderFlags, data []byte) netlink.Message {
		return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags}, Data: data}
	}
	batch := []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES} // struct nfgenmsg
	_, err = c.SendMessages([]netlink.Message{
		message(unix.NFNL_MSG_BATCH_BEGIN, 0, batch),
		message(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWTABLE, netlink.Create|netlink.Acknowledge,
			append([]byte{byte(t.Family), 0, 0, 0}, attributes...)),
		message(unix.NFNL_MSG_BATCH_END, 0, batch),
	})
	if err == nil {
		_, err = c.Receive()
	}
	return err
}

// addRules adds a rule for each address that is listened at, with a set of its ports whose elements expire.
func addRules(c *nftables.Conn, t *nftables.Table, listeners []socket, passLoopback bool, lifetime time.Duration) error {
	chain := c.AddChain(&nftables.Chain{
		Table: t, Name: "in", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
	})
	add := func(verdict expr.VerdictKind, matches ...[]expr.Any) {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: append(slices.Concat(matches...), &expr.Verdict{Kind: verdict})})
	}
	if passLoopback {
		add(expr.VerdictAccept, meta(expr.MetaKeyIIFTYPE, binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_LOOPBACK)...))
	}
	ports := map[netip.Addr][]nftables.SetElement{}
	for _, l := range listeners {
		port := nftables.SetElement{Key: binary.BigEndian.AppendUint16(nil, l.local.Port())}
		ports[l.local.Addr()] = append(ports[l.local.Addr()], port)
	}
	n := 0
	for addr, elements := range ports {
		n++
		set := &nftables.Set{
			Table: t, Name: "ports" + strconv.Itoa(n), KeyType: nftables.TypeInetService, HasTimeout: true, Timeout: lifetime,
		}
		if err := c.AddSet(set, elements); err != nil {
			return err
		}
		add(expr.VerdictDrop, requestsFor(set), sentTo(addr))
	}
	return c.Flush()
}

// requestsFor matches the first segment of a connection to one of these ports.
func requestsFor(ports *nftables.Set) []expr.Any {
	const portAt, flagsAt, syn, ack = 2, 13, 0x02, 0x10
	return append(meta(expr.MetaKeyL4PROTO, unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flagsAt, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{syn | ack}, Xor: []byte{0}},
		&expr.Cmp{Register: 1, Data: []byte{syn}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: portAt, Len: 2},
		&expr.Lookup{SourceRegister: 1, SetName: ports.Name, SetID: ports.ID},
	)
}

// sentTo matches packets for a listener at that address. One at :: takes IPv4 too.
func sentTo(addr netip.Addr) []expr.Any {
	family, at := meta(expr.MetaKeyNFPROTO, unix.NFPROTO_IPV6), uint32(24)
	if addr.Is4() {
		family, at = meta(expr.MetaKeyNFPROTO, unix.NFPROTO_IPV4), 16
	}
	switch addr {
	case netip.IPv6Unspecified():
		return nil
	case netip.IPv4Unspecified():
		return family
	}
	return append(family,
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: at, Len: uint32(addr.BitLen() / 8)},
		&expr.Cmp{Register: 1, Data: addr.AsSlice()},
	)
}

func meta(key expr.MetaKey, value ...byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Register: 1, Data: value}}
}
