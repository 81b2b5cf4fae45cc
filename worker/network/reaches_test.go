package network

import (
	"net"
	"net/netip"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"drover/internal/linux/nft"
)

func TestANetworkThatPassesOnlyTheHostsMACDoesNotReachAWorkload(t *testing.T) {
	eachFamily(t, func(t *testing.T, l *lan, address netip.Prefix, _ netip.Addr) {
		l.workload("alpha", "web", Config{Address: address})
		reaches := func(asGuest bool) (heard bool) {
			l.in("beta", func() (err error) { heard, err = Reaches(ctx, eth0, address.Addr(), asGuest); return err })
			return heard
		}
		eventually(t, "an open network delivers", func() bool { return reaches(true) })
		own, _ := net.ParseMAC(mac(t, l.path("beta")))
		l.in("switch", func() error {
			c := &nftables.Conn{}
			table := c.AddTable(&nftables.Table{Family: nftables.TableFamilyBridge, Name: "ports"})
			chain := c.AddChain(&nftables.Chain{
				Table: table, Name: "in", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityFilter,
			})
			c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: nft.Part{
				&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, nft.Compare(expr.CmpOpEq, []byte("p3\x00")), // beta's port
				&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseLLHeader, Offset: 6, Len: 6}, &expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: own},
				&expr.Verdict{Kind: expr.VerdictDrop},
			}})
			return c.Flush()
		})
		eventually(t, "the host's own frames pass", func() bool { return reaches(false) })
		if reaches(true) {
			t.Error("a workload on beta is said to be reachable")
		}
	})
}
