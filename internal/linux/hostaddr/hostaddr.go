// Package hostaddr lists a host's IP addresses, and finds those of another host that correspond to them.
//
// Name and time servers listen on each address of their host with a socket of its own. After a move, such a socket
// belongs on the target's address that has the same role.
package hostaddr

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Address is an address of a host.
type Address struct {
	Prefix netip.Prefix `json:"prefix"`
	Link   string       `json:"link"`
	Role   Role         `json:"role"`
}

// Role says what an address is for.
type Role string

// The roles.
const (
	Primary   Role = "primary" // the first of its subnet on its link
	Further   Role = "further" // such as one that the host holds for a service
	Broadcast Role = "broadcast"
)

// Addr returns the address without its prefix.
func (a Address) Addr() netip.Addr { return a.Prefix.Addr() }

// List returns the addresses in the calling thread's network namespace, without loopback addresses.
func List() (all []Address, err error) {
	found, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the host's addresses: %w", err)
	}
	for _, f := range found {
		addr, _ := netip.AddrFromSlice(f.IP)
		bits, _ := f.Mask.Size()
		link, err := linkName(f.LinkIndex)
		if addr.Unmap().IsLoopback() || err != nil { // the link has just been removed
			continue
		}
		a := Address{netip.PrefixFrom(addr.Unmap(), bits), link, Primary}
		hasSubnet := func(b Address) bool {
			return b.Link == link && b.Role == Primary && b.Prefix.Masked() == a.Prefix.Masked()
		}
		if f.Flags&(unix.IFA_F_SECONDARY|unix.IFA_F_DEPRECATED) != 0 || slices.ContainsFunc(all, hasSubnet) {
			a.Role = Further
		}
		all = append(all, a)
		if a.Role == Primary && a.Addr().Is4() && bits < 31 {
			all = append(all, Address{netip.PrefixFrom(last(a.Prefix), bits), link, Broadcast})
		}
	}
	return all, nil
}

func linkName(index int) (string, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", err
	}
	defer unix.Close(fd)
	request, err := unix.NewIfreq("")
	if err != nil {
		return "", err
	}
	request.SetUint32(uint32(index))
	err = unix.IoctlIfreq(fd, unix.SIOCGIFNAME, request)
	return request.Name(), err
}

// last returns the last address of an IPv4 subnet.
func last(p netip.Prefix) netip.Addr {
	b := p.Addr().As4()
	for bit := p.Bits(); bit < 32; bit++ {
		b[bit/8] |= 0x80 >> (bit % 8)
	}
	return netip.AddrFrom4(b)
}

// Find returns the entry of an address. The link counts only for a link-local one.
func Find(all []Address, addr netip.Addr, link string) (Address, bool) {
	for _, a := range all {
		if a.Addr() == addr && (a.Link == link || !addr.Is6() || !addr.IsLinkLocalUnicast()) {
			return a, true
		}
	}
	return Address{}, false
}

// Counterparts maps addresses that only the host from has to those that only the host to has, each at most once. Two
// correspond if they are in one subnet, or else on corresponding links. A Further address has no counterpart.
func Counterparts(from, to []Address) map[Address]Address {
	pairs, taken := map[Address]Address{}, map[Address]bool{}
	links := correspondingLinks(from, to)
	onLink := func(a, b Address) bool { return links[a.Link] == b.Link }
	for _, matches := range []func(a, b Address) bool{shareSubnet, onLink} {
		for _, a := range onlyIn(from, to) {
			for _, b := range onlyIn(to, from) {
				if _, done := pairs[a]; !done && !taken[b] && isAlike(a, b) && matches(a, b) {
					pairs[a], taken[b] = b, true
				}
			}
		}
	}
	return pairs
}

func onlyIn(these, others []Address) []Address {
	return slices.DeleteFunc(slices.Clone(these), func(a Address) bool {
		_, shared := Find(others, a.Addr(), a.Link)
		return shared || a.Role == Further
	})
}

func isAlike(a, b Address) bool {
	return a.Role == b.Role && a.Addr().Is4() == b.Addr().Is4() && a.Addr().IsLinkLocalUnicast() == b.Addr().IsLinkLocalUnicast()
}

func shareSubnet(a, b Address) bool {
	return a.Addr().IsGlobalUnicast() && a.Prefix.Masked() == b.Prefix.Masked()
}

// correspondingLinks pairs links that share a subnet, then those of one name, and then the first link of each host.
// drover's own links have addresses of services, which no other address can stand for.
func correspondingLinks(from, to []Address) map[string]string {
	isOwn := func(a Address) bool { return strings.HasPrefix(a.Link, "drover") || a.Link == "lo" }
	from, to = slices.DeleteFunc(slices.Clone(from), isOwn), slices.DeleteFunc(slices.Clone(to), isOwn)
	links, taken := map[string]string{}, map[string]bool{}
	sameName := func(a, b Address) bool { return a.Link == b.Link }
	bothFirst := func(a, b Address) bool { return a == from[0] && b == to[0] }
	for _, matches := range []func(a, b Address) bool{shareSubnet, sameName, bothFirst} {
		for _, a := range from {
			for _, b := range to {
				if links[a.Link] == "" && !taken[b.Link] && matches(a, b) {
					links[a.Link], taken[b.Link] = b.Link, true
				}
			}
		}
	}
	return links
}
