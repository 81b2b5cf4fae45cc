package routed

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
	"drover/internal/model/routes"
)

// The full-size segments of a relayed IPv4 connection cross the tunnel in fragments, so they must lose the flag "don't
// fragment". Newer kernels let nftables change that flag only at a link's ingress, before IP checks the header, and skip
// the statement elsewhere without an error. A host therefore has a table of the family netdev while it relays any.

func ingressTable() *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyNetdev, Name: tableName}
}

// fragmented maps a relayed connection, as its peer sees it, to the end that the workload has.
func fragmented() *nftables.Set {
	s := undecided(netip.IPv4Unspecified())
	s.Table, s.Name = ingressTable(), "fragmented"
	return s
}

// isUnfragmentable matches a whole IPv4 packet with the flag "don't fragment". Nothing is reassembled before the ingress.
var isUnfragmentable = slices.Concat(nft.MetaIs(expr.MetaKeyPROTOCOL, rawnl.BE16(unix.ETH_P_IP)), nft.NetworkHeaderHas(6, []byte{0x40, 0}))

// allowFragments adds elements to fragmented, and applies it on each link by which a peer can reach the host.
func allowFragments(h *netlink.Handle, ends map[string][]byte) error {
	addresses, err := h.AddrList(nil, unix.AF_INET)
	if err = errs.Except(err, netlink.ErrDumpInterrupted); err != nil {
		return err
	}
	var links []string
	for _, a := range addresses {
		if l, err := h.LinkByIndex(a.LinkIndex); err == nil && l.Attrs().Name != "lo" && !strings.HasPrefix(l.Attrs().Name, linkPrefix) {
			links = append(links, l.Attrs().Name)
		}
	}
	slices.Sort(links)
	rule := slices.Concat(isUnfragmentable, among(nft.Destination, netip.IPv4Unspecified(), keysOf(fragmented())), nft.ClearDontFragment)
	c, done, err := nft.Open(nftables.WithSockOptions(nft.LargeBuffers))
	if err != nil {
		return err
	}
	defer done()
	c.AddTable(ingressTable())
	if err := cmp.Or(c.AddSet(fragmented(), nil), copyKeys(c, fragmented()), c.Flush()); err != nil {
		return err
	}
	if _, err := replaceIf(fragmented(), func(nftables.SetElement) bool { return false }, ends); err != nil {
		return err
	}
	for _, link := range slices.Compact(links) { // one by one, because a link may go meanwhile
		err = cmp.Or(err, withTables(func(c *nftables.Conn) error {
			chain := c.AddChain(&nftables.Chain{
				Table: ingressTable(), Name: "from-" + link, Device: link, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookIngress,
				Priority: nftables.ChainPriorityFilter,
			})
			c.FlushChain(chain)
			c.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: rule})
			return c.Flush()
		}))
	}
	return err
}

// pruneFragmented forgets the connections that are no longer relayed, and removes the table with the last. What fails
// is tried again.
func (r *Router) pruneFragmented() {
	if _, err := elementsOf(fragmented()); err != nil {
		return // most hosts have no table
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	all, err := elementsOf(relayed(netip.IPv4Unspecified()))
	if errs.Except(err, unix.ENOENT) != nil {
		return
	}
	if len(all) == 0 {
		removeIngressTable()
		return
	}
	open := map[routes.Connection]bool{}
	for _, e := range all {
		open[connectionOf(e.Key)] = true
	}
	_, _ = replaceIf(fragmented(), func(e nftables.SetElement) bool {
		return !open[routes.Connection{Local: endOf(e.Val), Peer: connectionOf(e.Key).Peer}]
	}, nil)
}

func removeIngressTable() {
	_ = withTables(func(c *nftables.Conn) error { // it may not be there
		c.DelTable(ingressTable())
		return c.Flush()
	})
}
