package routed

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
	"drover/internal/model/routes"
	"drover/worker/network"
)

// closeRanges drops what other machines send into the private ranges and to the hosts' addresses, by any link: a
// neighbour could route a range to this host. The host's containers count as its programs.
func (s ruleset) closeRanges() {
	add := s.filter("closed", nftables.ChainHookPrerouting, beforeFences-2) // before a diversion sends packets on
	for _, passes := range []nft.Part{fromOurs, nft.FromLink("lo"), nft.MarkIs(network.CRIUMark), toThisLink} {
		add(passes, nft.Accept)
	}
	ranges, outer := append(slices.Clip(s.private), routes.HostRange(s.like)), s.r.loaded.outerBridges
	if s.r.end.link != "" {
		outer = append(slices.Clip(outer), s.r.end.link)
	}
	for _, link := range outer {
		for _, p := range ranges {
			add(nft.FromLink(link), nft.AddressWithin(nft.Destination, p), nft.Drop)
		}
	}
	add(fromBridge, nft.Accept) // no rule could match the other links: most have no kind to compare
	for _, p := range ranges {
		add(nft.AddressWithin(nft.Destination, p), nft.Drop)
	}
}

// toThisLink matches a packet for an address of the link by which it has come. A range that overlaps that link's subnet
// must not cut the host off.
var toThisLink = nft.Part{
	&expr.Fib{Register: 1, FlagDADDR: true, FlagIIF: true, ResultADDRTYPE: true}, nft.Compare(expr.CmpOpEq, rawnl.U32(unix.RTN_LOCAL)),
}

// outerBridges returns the sorted names of the bridges that lead to other machines, real or virtual. A bridge of
// containers has only veth links.
func outerBridges(links []netlink.Link) (names []string) {
	outer := map[int]bool{}
	for _, l := range links {
		if l.Type() != "veth" {
			outer[l.Attrs().MasterIndex] = true
		}
	}
	for _, l := range links {
		if l.Type() == "bridge" && outer[l.Attrs().Index] {
			names = append(names, l.Attrs().Name)
		}
	}
	slices.Sort(names)
	return names
}
