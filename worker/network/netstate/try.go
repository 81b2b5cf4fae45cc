package netstate

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
	"drover/worker/network"
)

// thisThread is the network namespace of the thread that opens it.
const thisThread = "/proc/thread-self/ns/net"

// inScratch runs f in a new, unconnected namespace, which ends afterwards.
func inScratch(f func() error) error {
	return network.Within(thisThread, func() error { // which brings the thread back
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("make a network namespace: %w", err)
		}
		return f()
	})
}

// Try tests whether this kernel accepts the state, by applying it to a temporary, unconnected namespace. It returns the
// sysctls that could not be set.
func (s *State) Try() (missed []string, err error) {
	err = inScratch(func() error {
		if err := addPlaceholderLinks(s.Links); err != nil {
			return err
		}
		t, err := NewTarget("", netip.Addr{})
		if err != nil {
			return err
		}
		if missed, err = t.Configure(s); err != nil {
			return err
		}
		return t.Protect("", s)
	})
	return missed, err
}

// addPlaceholderLinks creates veths in place of the links that a target would have. They are numbered as the kernel would
// number those.
func addPlaceholderLinks(links []link) error {
	c, err := rawnl.Dial(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer c.Close()
	have, err := c.Dump(unix.RTM_GETLINK, linkHeader(0, 0, 0))
	if err != nil {
		return fmt.Errorf("list links: %w", err)
	}
	last := uint32(len(have))
	for i, l := range links {
		if l.Kind != "" || l.Name == "lo" {
			continue
		}
		far := link{Name: fmt.Sprint("drover-far", i), Index: absent - 1 - uint32(i)}
		last++
		l.Kind, l.Index, l.Peer = "veth", last, far.Index
		if err := addLink(c, l, []link{far}); err != nil {
			return fmt.Errorf("make a stand-in for %s: %w", l.Name, err)
		}
	}
	return nil
}

// Added names the kinds of things, other than sysctls, that the namespace has beyond those of a new workload. own is as
// for Read.
func (s *State) Added(own netip.Addr) (kinds []string) {
	note := func(kind string, has bool) {
		if has {
			kinds = append(kinds, kind)
		}
	}
	const usualRules = 5 // three for IPv4, two for IPv6
	note("firewall rules", s.hasFirewall())
	note("links", slices.ContainsFunc(s.Links, func(l link) bool { return l.Kind != "" }))
	seen := map[string]bool{}
	note(addresses, slices.ContainsFunc(s.Routing[addresses], func(body []byte) bool {
		addr, index := addressOf(body)
		if addr.IsLoopback() || addr.IsLinkLocalUnicast() && addr.Is6() {
			return false
		}
		key := fmt.Sprint(index, addr.Is4()) // a container's manager gives a link one of each family
		second := seen[key]
		seen[key] = true
		return second || s.link(index).Name == "lo" || own.IsValid() && addr != own
	}))
	note(routes, len(s.Routing[rules]) > usualRules || slices.ContainsFunc(s.Routing[routes], func(body []byte) bool {
		header, _ := rawnl.Split(body, unix.SizeofRtMsg)
		return header[routeProtocol] != unix.RTPROT_KERNEL && (header[routeLength] > 0 || header[routeTable] != unix.RT_TABLE_MAIN)
	}))
	note("neighbours", len(s.Routing["neighbours"])+len(s.Routing["proxies"]) > 0)
	return kinds
}

// Outline returns what another host needs for Try. It leaves out what may be large or secret: sysctls, the elements of
// sets and tracked connections.
func (s *State) Outline() *State {
	return &State{
		Links: s.Links, Routing: s.Routing, Legacy: s.Legacy,
		NFTables: slices.DeleteFunc(slices.Clone(s.NFTables), func(m message) bool { return m.Type == unix.NFT_MSG_NEWSETELEM }),
	}
}

// HasIPsec reports whether a namespace has IPsec policies, which are not carried. Read does not ask, because the question
// loads a module.
func HasIPsec(nsPath string) (has bool, err error) {
	err = network.Within(nsPath, func() error {
		c, err := rawnl.Dial(unix.NETLINK_XFRM)
		if isUnsupported(err) {
			return nil
		} else if err != nil {
			return err
		}
		defer c.Close()
		const listPolicies = 0x15 // XFRM_MSG_GETPOLICY
		all, err := c.Dump(listPolicies, make([]byte, 64))
		has = len(all) > 0
		return err
	})
	return has, err
}
