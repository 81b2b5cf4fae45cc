package routed

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
)

// nftables registers. A concatenated key fills consecutive 32-bit registers, starting at first. Those overlap the
// 128-bit register 1; second is the next 128-bit register.
const (
	first  = unix.NFT_REG32_00
	second = unix.NFT_REG_2
)

// portField encodes a port as a field of a concatenated key, padded to four bytes.
func portField(port uint16) []byte { return []byte{byte(port >> 8), byte(port), 0, 0} }

// words returns how many 32-bit registers an address of the same family as like fills.
func words(like netip.Addr) uint32 { return uint32(like.BitLen() / 32) }

// NFT_META_IIFKIND and NFT_META_OIFKIND.
const iifKind, oifKind = 26, 27

// Conditions on links. A name without its final zero matches as a prefix.
var (
	fromOurs, toOurs     = nft.MetaIs(expr.MetaKeyIIFNAME, []byte(linkPrefix)), nft.MetaIs(expr.MetaKeyOIFNAME, []byte(linkPrefix))
	fromBridge, toBridge = nft.MetaIs(iifKind, []byte("bridge\x00")), nft.MetaIs(oifKind, []byte("bridge\x00"))
)

func isRedirect(like netip.Addr) nft.Part {
	if like.Is6() {
		return nft.ICMPTypeIs(unix.IPPROTO_ICMPV6, 137)
	}
	return nft.ICMPTypeIs(unix.IPPROTO_ICMP, 5)
}

// isTooBig matches IPv6's "packet too big".
var isTooBig = nft.ICMPTypeIs(unix.IPPROTO_ICMPV6, 2)

// mapped matches an address that is in a map, and loads its value.
func mapped(s nft.Side, like netip.Addr, m *nftables.Set, value uint32) nft.Part {
	return nft.Part{nft.LoadAddress(s, like, value), nft.MapLookup(m, value, value)}
}

// loadConnection matches TCP, and loads the segment's addresses and ports in the layout of keyOf, starting at the
// register first. own is the side of the packet that is the connection's local end.
func loadConnection(own nft.Side, like netip.Addr) nft.Part {
	n, peer := words(like), nft.Destination-own
	return slices.Concat(nft.IsTCP, nft.Part{
		nft.LoadAddress(own, like, first), nft.LoadPort(own, first+n), nft.LoadAddress(peer, like, first+n+1), nft.LoadPort(peer, first+2*n+1),
	})
}

// among matches a segment whose connection is in a set.
func among(own nft.Side, like netip.Addr, set *nftables.Set) nft.Part {
	return append(loadConnection(own, like), nft.SetLookup(set, first))
}

// note adds an address to a set, or deletes it.
func note(s nft.Side, like netip.Addr, set *nftables.Set, operation uint32) nft.Part {
	return nft.Part{nft.LoadAddress(s, like, 1), &expr.Dynset{SrcRegKey: 1, SetName: set.Name, Operation: operation}}
}

// setMeta sets an item of a packet's metadata. It preserves registers 1 and 2, which may hold the arguments of
// duplicate.
func setMeta(key expr.MetaKey, value int) nft.Part {
	return nft.SetMeta(key, value, unix.NFT_REG_3)
}

func mark(value int) nft.Part { return setMeta(expr.MetaKeyMARK, value) }

// duplicate sends a copy to the gateway in the first register, through the link in the second.
var duplicate = nft.Part{&expr.Dup{RegAddr: 1, RegDev: second, IsRegDevSet: true}}

var (
	untracked  = nft.Part{&expr.Notrack{}}
	masquerade = nft.Part{&expr.Masq{}}
)

// addChain adds a base chain, or empties it, and returns a function that adds a rule to it.
func addChain(c *nftables.Conn, t *nftables.Table, name string, kind nftables.ChainType, hook *nftables.ChainHook, priority int) func(...nft.Part) {
	chain := c.AddChain(&nftables.Chain{Table: t, Name: name, Type: kind, Hooknum: hook, Priority: new(nftables.ChainPriority(priority))})
	c.FlushChain(chain)
	return func(parts ...nft.Part) {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: slices.Concat(parts...)})
	}
}
