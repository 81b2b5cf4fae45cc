package routed

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/model/routes"
	"drover/worker/internal/network"
)

// closeRanges drops what other machines send into the private ranges and to the hosts' addresses, by any link: a
// neighbour could route a range to this host. The host's containers count as its programs.
func (s ruleset) closeRanges() {
	add := s.filter("closed", nftables.ChainHookPrerouting, beforeFences-2) // before a diversion sends packets on
	for _, passes := range []part{fromOurs, from("lo"), marked(network.CRIUMark), toThisLink} {
		add(passes, accept)
	}
	ranges, outer := append(slices.Clip(s.private), routes.HostRange(s.like)), s.r.loaded.outerBridges
	if s.r.end.link != "" {
		outer = append(slices.Clip(outer), s.r.end.link)
	}
	for _, link := range outer {
		for _, p := range ranges {
			add(from(link), within(destination, p), drop)
		}
	}
	add(fromBridge, accept) // no rule could match the other links: most have no kind to compare
	for _, p := range ranges {
		add(within(destination, p), drop)
	}
}

// toThisLink matches a packet for an address of the link by which it has come. A range that overlaps that link's subnet
// must not cut the host off.
var toThisLink = part{
	&expr.Fib{Register: 1, FlagDADDR: true, FlagIIF: true, ResultADDRTYPE: true}, compare(expr.CmpOpEq, native(unix.RTN_LOCAL)),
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
