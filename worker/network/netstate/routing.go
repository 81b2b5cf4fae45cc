package netstate

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// list is a kind of rtnetlink object, such as addresses or routes. Its RTM_NEW, RTM_DEL and RTM_GET messages have
// consecutive numbers.
type list struct {
	name   string
	add    uint16
	flags  uint16 // to add one
	header int    // its size
	proxy  bool   // ask for the neighbours that are answered for
	// clean turns a listed object into the request that adds it. It reports false for one that is not carried.
	clean func(header []byte, a rawnl.Attrs) (rawnl.Attrs, bool)
	// relink replaces the indexes of its links.
	relink func(header []byte, a rawnl.Attrs, to func(uint32) uint32) rawnl.Attrs
}

const (
	addresses = "addresses"
	routes    = "routes"
	rules     = "rules"
)

// lists are in the order in which they depend on each other.
var lists = []list{
	{addresses, unix.RTM_NEWADDR, unix.NLM_F_REPLACE, unix.SizeofIfAddrmsg, false, cleanAddress, relinkHeader},
	{routes, unix.RTM_NEWROUTE, unix.NLM_F_APPEND, unix.SizeofRtMsg, false, cleanRoute, relinkRoute},
	{rules, unix.RTM_NEWRULE, 0, unix.SizeofRtMsg, false, cleanRule, func(_ []byte, a rawnl.Attrs, _ func(uint32) uint32) rawnl.Attrs { return a }},
	{"neighbours", unix.RTM_NEWNEIGH, unix.NLM_F_REPLACE, unix.SizeofNdMsg, false, cleanNeighbour, relinkHeader},
	{"proxies", unix.RTM_NEWNEIGH, unix.NLM_F_REPLACE, unix.SizeofNdMsg, true, cleanNeighbour, relinkHeader},
}

func isUnsupported(err error) bool {
	return errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EPROTONOSUPPORT)
}

// read lists the objects, except those on a link for which skip is true.
func (l list) read(c *rawnl.Conn, skip func(index uint32) bool) (objects [][]byte, err error) {
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		request := make([]byte, l.header)
		if request[0] = family; l.proxy {
			request[10] = unix.NTF_PROXY
		}
		all, err := c.Dump(l.add+2, request)
		if err != nil && !isUnsupported(err) {
			return nil, fmt.Errorf("list %s: %w", l.name, err)
		}
		for _, body := range all {
			header, a := rawnl.Split(body, l.header)
			a, carried := l.clean(header, a)
			a = l.relink(header, a, func(index uint32) uint32 { carried = carried && !skip(index); return index })
			if carried && header[0] == family { // a kernel without IPv6 lists all families instead
				objects = append(objects, a.Encode(header))
			}
		}
	}
	return objects, nil
}

func cleanAddress(header []byte, a rawnl.Attrs) (rawnl.Attrs, bool) {
	const madeBy = 11 // IFA_PROTO
	had := rawnl.Uint32(a.Get(unix.IFA_FLAGS))
	flags := had & (unix.IFA_F_HOMEADDRESS | unix.IFA_F_NOPREFIXROUTE | unix.IFA_F_MANAGETEMPADDR | unix.IFA_F_MCAUTOJOIN)
	if header[2] = 0; header[0] == unix.AF_INET6 && had&unix.IFA_F_TENTATIVE == 0 {
		flags |= unix.IFA_F_NODAD // a socket cannot be bound to an address that is being tried
	}
	lifetimes := make([]byte, unix.SizeofIfaCacheinfo)
	copy(lifetimes[:8], a.Get(unix.IFA_CACHEINFO)) // without the times of its creation and last change
	a = a.Only(unix.IFA_ADDRESS, unix.IFA_LOCAL, unix.IFA_LABEL, unix.IFA_BROADCAST, unix.IFA_RT_PRIORITY, madeBy)
	usable := rawnl.Uint32(lifetimes[4:]) > 0 && had&unix.IFA_F_DADFAILED == 0 // behind the fence, nobody would object to a duplicate
	return a.With(unix.IFA_FLAGS, rawnl.U32(flags)).With(unix.IFA_CACHEINFO, lifetimes), usable
}

// addressOf returns the local address of an entry of addresses, and the index of its link.
func addressOf(body []byte) (netip.Addr, uint32) {
	header, a := rawnl.Split(body, unix.SizeofIfAddrmsg)
	addr, ok := netip.AddrFromSlice(a.Get(unix.IFA_LOCAL))
	if !ok {
		addr, _ = netip.AddrFromSlice(a.Get(unix.IFA_ADDRESS))
	}
	return addr, rawnl.Uint32(header[4:])
}

// Offsets in struct rtmsg, and attributes of a route.
const (
	routeLength   = 1
	routeTable    = 4
	routeProtocol = 5
	routeFlags    = 8
	routeNextHop  = 30 // RTA_NH_ID
)

func cleanRoute(header []byte, a rawnl.Attrs) (rawnl.Attrs, bool) {
	flags := rawnl.Uint32(header[routeFlags:])
	copy(header[routeFlags:], rawnl.U32(flags&unix.RTNH_F_ONLINK))
	if cache := a.Get(unix.RTA_CACHEINFO); len(cache) >= 12 && int32(rawnl.Uint32(cache[8:])) > 0 {
		const ticksASecond = 100
		a = a.With(unix.RTA_EXPIRES, rawnl.U32(rawnl.Uint32(cache[8:])/ticksASecond+1))
	}
	// The kernel's routes come with addresses and links. Those to IPv4 subnets are compared, because scripts replace them.
	comes := header[routeProtocol] == unix.RTPROT_KERNEL && (header[0] != unix.AF_INET || header[routeTable] != unix.RT_TABLE_MAIN)
	return a.Without(unix.RTA_CACHEINFO), !comes && flags&unix.RTM_F_CLONED == 0
}

func relinkRoute(_ []byte, a rawnl.Attrs, to func(uint32) uint32) rawnl.Attrs {
	a = slices.Clone(a)
	for i, one := range a {
		switch {
		case one.Is(unix.RTA_OIF):
			a[i].Value = rawnl.U32(to(rawnl.Uint32(one.Value)))
		case one.Is(unix.RTA_MULTIPATH):
			a[i].Value = slices.Clone(one.Value)
			for hop := a[i].Value; len(hop) >= unix.SizeofRtNexthop; {
				hop[2] &= unix.RTNH_F_ONLINK
				copy(hop[4:], rawnl.U32(to(rawnl.Uint32(hop[4:]))))
				hop = hop[min(max(rawnl.Align(int(binary.NativeEndian.Uint16(hop))), unix.SizeofRtNexthop), len(hop)):]
			}
		}
	}
	return a
}

func cleanRule(header []byte, a rawnl.Attrs) (rawnl.Attrs, bool) {
	copy(header[routeFlags:], rawnl.U32(rawnl.Uint32(header[routeFlags:])&unix.FIB_RULE_INVERT))
	return a.With(unix.FRA_PRIORITY, rawnl.U32(rawnl.Uint32(a.Get(unix.FRA_PRIORITY)))), true // 0 is not listed, and not the default
}

func cleanNeighbour(header []byte, a rawnl.Attrs) (rawnl.Attrs, bool) {
	set := binary.NativeEndian.Uint16(header[8:])&unix.NUD_PERMANENT != 0 || header[10]&unix.NTF_PROXY != 0
	return a.Only(unix.NDA_DST, unix.NDA_LLADDR), set
}

func relinkHeader(header []byte, a rawnl.Attrs, to func(uint32) uint32) rawnl.Attrs {
	copy(header[4:], rawnl.U32(to(rawnl.Uint32(header[4:]))))
	return a
}

func (s *State) readRouting(c *rawnl.Conn, own netip.Addr) (err error) {
	s.Routing = map[string][][]byte{}
	for _, l := range lists {
		if s.Routing[l.name], err = l.read(c, func(index uint32) bool { return s.link(index).ofHost() }); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(s.Routing[routes], func(body []byte) bool { _, a := rawnl.Split(body, unix.SizeofRtMsg); return a.Get(routeNextHop) != nil }) {
		s.stuck("routes through next-hop objects")
	}
	if own.IsValid() && !slices.ContainsFunc(s.Routing[addresses], func(body []byte) bool {
		addr, index := addressOf(body)
		return addr == own && s.link(index).Name == "eth0" && s.link(index).Flags&unix.IFF_UP != 0
	}) {
		s.stuck("an eth0 that is down or lacks the address %s", own)
	}
	return nil
}

// setRouting makes every list as it was: it deletes what the workload had deleted, and adds what it had added.
func setRouting(c *rawnl.Conn, s *State, moved indexes) error {
	here, _, err := listLinks(c)
	if err != nil {
		return fmt.Errorf("list links: %w", err)
	}
	for _, l := range lists {
		have, err := l.read(c, func(index uint32) bool { return (&State{Links: here}).link(index).ofHost() })
		if err != nil {
			return err
		}
		var want [][]byte
		for _, body := range s.Routing[l.name] {
			header, a := rawnl.Split(body, l.header)
			want = append(want, l.relink(header, a, moved.of).Encode(header))
		}
		if err := l.change(c, have, want); err != nil {
			return fmt.Errorf("set %s: %w", l.name, err)
		}
	}
	return nil
}

func (l list) change(c *rawnl.Conn, have, want [][]byte) error {
	wanted, there := map[string]bool{}, map[string]bool{}
	for _, body := range want {
		wanted[l.identity(body)] = true
	}
	for _, body := range have {
		if wanted[l.identity(body)] {
			there[string(body)] = true
		} else if err := c.Do(l.add+1, 0, body); err != nil && !errors.Is(err, unix.ESRCH) && !errors.Is(err, unix.EADDRNOTAVAIL) {
			return err
		}
	}
	want = slices.DeleteFunc(want, func(body []byte) bool { return there[string(body)] })
	for len(want) > 0 { // a route may need one that is listed after it
		var failed [][]byte
		var last error
		for _, body := range want {
			if err := c.Do(l.add, unix.NLM_F_CREATE|l.flags, body); err != nil && !errors.Is(err, unix.EEXIST) {
				failed, last = append(failed, body), err
			}
		}
		if len(failed) == len(want) {
			return last
		}
		want = failed
	}
	return nil
}

// identity returns what tells an object from the others. An address is changed in place, because deleting it would take
// routes with it.
func (l list) identity(body []byte) string {
	if l.name != addresses {
		return string(body)
	}
	header, a := rawnl.Split(body, l.header)
	return string(bytes.Join([][]byte{header, a.Get(unix.IFA_ADDRESS), a.Get(unix.IFA_LOCAL)}, nil))
}
