package sockets

import (
	"encoding/binary"
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"

	"drover/internal/linux/socktab"
)

// group is a socket's membership in a multicast group.
type group struct {
	Address netip.Addr `json:"address"`
	Link    string     `json:"link"`
	// Only says that it receives from Sources alone. Otherwise they are blocked.
	Only    bool         `json:"only,omitempty"`
	Sources []netip.Addr `json:"sources,omitempty"`
}

// Offsets in struct group_filter, which starts like struct group_req.
const (
	groupAt     = 8
	modeAt      = 136
	countAt     = 140
	sourcesAt   = 144
	addressSize = 128
)

// candidate is a group that something in a network namespace has joined.
type candidate struct {
	group
	index int
}

// candidates lists the groups of a process's network namespace. The kernel does not say whose they are.
func candidates(pid int) (all []candidate) {
	for _, g := range append(socktab.MulticastGroups(pid, unix.AF_INET), socktab.MulticastGroups(pid, unix.AF_INET6)...) {
		all = append(all, candidate{group{Address: g.Address, Link: g.Link}, g.LinkIndex})
	}
	return all
}

func (g group) level() int {
	if g.Address.Is4() {
		return unix.SOL_IP
	}
	return unix.SOL_IPV6
}

// filter returns a struct group_filter for the group on a link, with room for some sources.
func (g group) filter(index, sources int) []byte {
	b := make([]byte, sourcesAt+sources*addressSize)
	binary.NativeEndian.PutUint32(b, uint32(index))
	putAddress(b[groupAt:], g.Address)
	binary.NativeEndian.PutUint32(b[countAt:], uint32(sources))
	return b
}

// putAddress writes a struct sockaddr.
func putAddress(b []byte, a netip.Addr) {
	family, at := uint16(unix.AF_INET6), 8
	if a.Is4() {
		family, at = unix.AF_INET, 4
	}
	binary.NativeEndian.PutUint16(b, family)
	copy(b[at:], a.AsSlice())
}

func getAddress(b []byte) netip.Addr {
	if binary.NativeEndian.Uint16(b) == unix.AF_INET {
		return netip.AddrFrom4([4]byte(b[4:]))
	}
	return netip.AddrFrom16([16]byte(b[8:]))
}

// membership asks a socket for its filter of a group, which only a member has.
func (c candidate) membership(fd int) (g group, member bool) {
	for room := 0; ; {
		b := c.filter(c.index, room)
		if getOption(fd, c.level(), unix.MCAST_MSFILTER, b) != nil {
			return g, false
		}
		count := int(binary.NativeEndian.Uint32(b[countAt:]))
		if count > room {
			room = count
			continue
		}
		g = c.group
		g.Only = binary.NativeEndian.Uint32(b[modeAt:]) == unix.MCAST_INCLUDE
		for i := range count {
			g.Sources = append(g.Sources, getAddress(b[sourcesAt+i*addressSize:]))
		}
		return g, true
	}
}

// join makes a socket a member on the link with that index.
func (g group) join(fd, index int) error {
	b := g.filter(index, len(g.Sources))
	err := unix.SetsockoptString(fd, g.level(), unix.MCAST_JOIN_GROUP, string(b[:modeAt]))
	if err != nil && !errors.Is(err, unix.EADDRINUSE) { // two links of the source may be one here
		return err
	}
	if len(g.Sources) == 0 {
		return nil
	}
	if g.Only {
		binary.NativeEndian.PutUint32(b[modeAt:], unix.MCAST_INCLUDE)
	}
	for i, source := range g.Sources {
		putAddress(b[sourcesAt+i*addressSize:], source)
	}
	return unix.SetsockoptString(fd, g.level(), unix.MCAST_MSFILTER, string(b))
}
