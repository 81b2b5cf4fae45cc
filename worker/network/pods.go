package network

import (
	"io"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
)

// This file has the rules for a network that somebody else has set up and will remove, such as a pod's.

// Redirect sends the connections that this host makes to some ports of an address to a port on its loopback, until the
// result is closed or this process ends. It comes before other translations, so it does not take those made to a Service.
func Redirect(name string, addr netip.Addr, ports []uint16, to uint16) (io.Closer, error) {
	t := &nftables.Table{Family: nftables.TableFamilyINet, Name: name}
	c, owner, err := nft.Own(t)
	if err != nil {
		return nil, err
	}
	chain := c.AddChain(&nftables.Chain{
		Table: t, Name: "out", Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookOutput, Priority: new(*nftables.ChainPriorityNATDest - 10),
	})
	for _, port := range ports {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: slices.Concat(
			packets(addr)[1], nft.IsTCP, nft.PortIs(nft.Destination, port),
			nft.Load(1, rawnl.BE16(to)), nft.Part{&expr.Redir{RegisterProtoMin: 1}},
		)})
	}
	if err := c.Flush(); err != nil {
		owner.Close()
		return nil, err
	}
	return owner, nil
}

// podFilterTable has the rules of Silence or TurnAway.
var podFilterTable = &nftables.Table{Family: nftables.TableFamilyINet, Name: "drover-door"}

// podFilterChains returns the chains of podFilterTable. They run before the network lock that a dump sets.
func podFilterChains() (in, out *nftables.Chain) {
	chain := func(name string, hook *nftables.ChainHook) *nftables.Chain {
		return &nftables.Chain{Table: podFilterTable, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: nftables.ChainPriorityMangle}
	}
	return chain("in", nftables.ChainHookInput), chain("out", nftables.ChainHookOutput)
}

// tcpWithOthers matches TCP segments whose input or output link, as key selects, is not the loopback.
func tcpWithOthers(key expr.MetaKey) nft.Part {
	const loopback = 1
	return slices.Concat(nft.IsTCP, nft.Not(nft.MetaIs(key, rawnl.U32(loopback))))
}

// setPodFilter inserts one rule at the start of each of the podFilterChains.
func setPodFilter(nsPath string, arriving, leaving nft.Part) error {
	if nsPath == "" {
		return errs.New(errs.NotFound, "its network is gone, or is the host's")
	}
	return withTables(nsPath, func(c *nftables.Conn) error {
		in, out := podFilterChains()
		c.AddTable(podFilterTable)
		c.InsertRule(&nftables.Rule{Table: podFilterTable, Chain: c.AddChain(in), Exprs: arriving})
		c.InsertRule(&nftables.Rule{Table: podFilterTable, Chain: c.AddChain(out), Exprs: leaving})
		return errs.WrapAs(errs.Failed, c.Flush(), "change the firewall of %s", where(nsPath))
	})
}

// Silence drops the TCP segments that a network exchanges with others, until LetIn or ClearPodFilter.
func Silence(nsPath string) error {
	return setPodFilter(nsPath, slices.Concat(tcpWithOthers(expr.MetaKeyIIF), nft.Drop), slices.Concat(tcpWithOthers(expr.MetaKeyOIF), nft.Drop))
}

// LetIn undoes Silence at once, by inserting rules that accept everything. Deleting rules would wait for an RCU grace
// period.
func LetIn(nsPath string) error {
	return setPodFilter(nsPath, nft.Accept, nft.Accept)
}

// TurnAway answers all TCP from outside a locked network with resets, until ClearPodFilter.
func TurnAway(nsPath string) error {
	return setPodFilter(nsPath, append(tcpWithOthers(expr.MetaKeyIIF), &expr.Reject{Type: unix.NFT_REJECT_TCP_RST}),
		slices.Concat(tcpWithOthers(expr.MetaKeyOIF), nft.TCPFlagsAre(nft.RST, nft.RST), setCRIUMark))
}

// ClearPodFilter removes the rules of Silence, LetIn and TurnAway, if there are any.
func ClearPodFilter(nsPath string) error {
	if nsPath == "" {
		return nil
	}
	return withTables(nsPath, func(c *nftables.Conn) error {
		if _, err := c.ListTableOfFamily(podFilterTable.Name, podFilterTable.Family); err != nil {
			return errs.Except(err, unix.ENOENT)
		}
		c.AddTable(podFilterTable) // another container of the pod may be removing it
		c.DelTable(podFilterTable)
		return errs.WrapAs(errs.Failed, c.Flush(), "change the firewall of %s", where(nsPath))
	})
}
