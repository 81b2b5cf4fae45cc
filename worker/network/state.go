package network

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// State is a snapshot of the host's network configuration. Reading it takes a few requests, and serves the checks of
// all workloads.
type State struct {
	Links     []netlink.Link
	Addresses map[netip.Addr][]netlink.Addr
	Routes    map[netip.Prefix][]netlink.Route // of all tables
	// Neighbours has the permanent entries, by the index of their link.
	Neighbours map[int][]netlink.Neigh

	byName  map[string]*netlink.LinkAttrs
	byIndex map[int]*netlink.LinkAttrs
}

// ReadState reads the calling thread's network. A routing daemon may have a million routes, so only those of them within
// the given ranges are kept.
func ReadState(ranges ...netip.Prefix) (*State, error) {
	s := &State{
		Addresses: map[netip.Addr][]netlink.Addr{}, Routes: map[netip.Prefix][]netlink.Route{}, Neighbours: map[int][]netlink.Neigh{},
		byName: map[string]*netlink.LinkAttrs{}, byIndex: map[int]*netlink.LinkAttrs{},
	}
	err := withHandle(func(h *netlink.Handle) error {
		var failed [4]error
		var addresses []netlink.Addr
		var routes []netlink.Route
		var neighbours []netlink.Neigh
		s.Links, failed[0] = list(h.LinkList)
		addresses, failed[1] = list(func() ([]netlink.Addr, error) { return h.AddrList(nil, netlink.FAMILY_ALL) })
		routes, failed[2] = list(func() ([]netlink.Route, error) { return listRoutes(h, ranges) })
		neighbours, failed[3] = list(func() ([]netlink.Neigh, error) {
			return h.NeighListExecute(netlink.Ndmsg{State: netlink.NUD_PERMANENT})
		})
		for _, l := range s.Links {
			s.byName[l.Attrs().Name], s.byIndex[l.Attrs().Index] = l.Attrs(), l.Attrs()
		}
		for _, a := range addresses {
			addr := PrefixOf(a.IPNet).Addr()
			s.Addresses[addr] = append(s.Addresses[addr], a)
		}
		for _, r := range routes {
			to := PrefixOf(r.Dst)
			s.Routes[to] = append(s.Routes[to], r)
		}
		for _, n := range neighbours {
			s.Neighbours[n.LinkIndex] = append(s.Neighbours[n.LinkIndex], n)
		}
		return errors.Join(failed[:]...)
	})
	return s, errs.WrapAs(errs.Failed, err, "read this host's network")
}

func listRoutes(h *netlink.Handle, ranges []netip.Prefix) (all []netlink.Route, err error) {
	err = h.RouteListFilteredIter(netlink.FAMILY_ALL, &netlink.Route{}, netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
		if (r.Family == unix.AF_INET || r.Family == unix.AF_INET6) &&
			(!ofDaemon(int(r.Protocol)) || slices.ContainsFunc(ranges, PrefixOf(r.Dst).Overlaps)) {
			all = append(all, r)
		}
		return true
	})
	return all, err
}

// PrefixOf converts an address with its mask. It returns the zero Prefix for nil.
func PrefixOf(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.Prefix{}
	}
	addr, _ := netip.AddrFromSlice(n.IP)
	ones, bits := n.Mask.Size()
	if bits == 32 {
		addr = addr.Unmap()
	}
	return netip.PrefixFrom(addr, ones)
}

// Link returns the link of that name, or nil.
func (s *State) Link(name string) *netlink.LinkAttrs { return s.byName[name] }

// NameOf returns the name of the link with that index, or "".
func (s *State) NameOf(index int) string {
	if l := s.byIndex[index]; l != nil {
		return l.Name
	}
	return ""
}

// IsUp reports whether a link exists and is set up.
func (s *State) IsUp(name string) bool {
	l := s.byName[name]
	return l != nil && l.Flags&net.FlagUp != 0
}

// RoutesHome reports whether the host has the route of Home to an address.
func (s *State) RoutesHome(addr netip.Addr) bool {
	return slices.ContainsFunc(s.Routes[netip.PrefixFrom(addr, addr.BitLen())], func(r netlink.Route) bool {
		return r.Table == unix.RT_TABLE_MAIN && r.Src != nil && strings.HasPrefix(s.NameOf(r.LinkIndex), "drover")
	})
}
