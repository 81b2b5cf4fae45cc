package network

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/conntrack"
)

// This file changes which address of a subnet is the host's own: the one from which it makes connections. In IPv4 that is
// the first on its link, and Linux reorders addresses only by removing them. So an address is parked on the loopback link
// meanwhile, where it stays local and keeps its connections.

// reordering is held while addresses are parked.
var reordering sync.Mutex

// Own describes an address from which the host makes connections.
type Own struct {
	Prefix netip.Prefix
	Link   string
	// Leased is true if it expires, as one from DHCP or from a router's advertisement does.
	Leased bool
}

// OwnAddress reports whether the host has an address, and does not merely hold it as HoldAddress does.
func OwnAddress(address netip.Addr) (own Own, is bool, err error) {
	err = eachAddress(address, func(h *netlink.Handle, a netlink.Addr) error {
		link, err := h.LinkByIndex(a.LinkIndex)
		if err == nil && !isFurther(a) && link.Attrs().Flags&net.FlagLoopback == 0 {
			own, is = Own{PrefixOf(a.IPNet), link.Attrs().Name, a.Flags&unix.IFA_F_PERMANENT == 0}, true
		}
		return err
	})
	return own, is, err
}

// isFurther reports whether the host starts no connections from an address. In IPv6, IFA_F_SECONDARY means temporary.
func isFurther(a netlink.Addr) bool {
	return a.Flags&(unix.IFA_F_SECONDARY|unix.IFA_F_DEPRECATED) != 0
}

// Masqueraded lists the open TCP connections whose source the host translates to an address. Linux forgets them when the
// address is removed from any link.
func Masqueraded(address netip.Addr) (all []Flow, err error) {
	if !conntrack.InUse() {
		return nil, nil
	}
	err = conntrack.DeleteFunc(address, func(f Flow) bool {
		if f.Proto == unix.IPPROTO_TCP && f.Open() && f.Masked.Addr() == address && f.Client.Addr() != address {
			all = append(all, f)
		}
		return false
	})
	return all, err
}

// ReplaceOwn makes to the host's own address in the subnet of from, and leaves from as HoldAddress would add it. Both are
// local throughout. reload is called while the link lacks from, so that the network's manager forgets it. A repeated call
// completes one that was interrupted.
func ReplaceOwn(linkName string, from netip.Prefix, to netip.Addr, reload func() error) error {
	reordering.Lock()
	defer reordering.Unlock()
	return withLink(linkName, func(h *netlink.Handle, link netlink.Link) error {
		s := subnet{h, link, from.Masked()}
		return s.parking([]netip.Addr{from.Addr(), to}, func() error {
			err := s.replace(from.Addr(), to)
			if err == nil {
				err = reload()
			}
			return errors.Join(err, addAddress(h, link, heldAddress(from)))
		})
	})
}

// PutFirst makes an IPv4 address that the host has the first of its subnet.
func PutFirst(a netlink.Addr) error {
	reordering.Lock()
	defer reordering.Unlock()
	return withHandle(func(h *netlink.Handle) error {
		link, err := h.LinkByIndex(a.LinkIndex)
		if err != nil {
			return errs.New(errs.Failed, "look at link %d: %w", a.LinkIndex, err)
		}
		at := PrefixOf(a.IPNet)
		return subnet{h, link, at.Masked()}.putFirst(at.Addr())
	})
}

// subnet is the addresses of one link that have one prefix.
type subnet struct {
	h      *netlink.Handle
	link   netlink.Link
	prefix netip.Prefix
}

// addresses lists them in the kernel's order.
func (s subnet) addresses() ([]netlink.Addr, error) {
	all, err := list(func() ([]netlink.Addr, error) { return s.h.AddrList(s.link, netlink.FAMILY_ALL) })
	all = slices.DeleteFunc(all, func(a netlink.Addr) bool { return PrefixOf(a.IPNet).Masked() != s.prefix })
	return all, errs.WrapAs(errs.Failed, err, "list the addresses of %s", s.link.Attrs().Name)
}

func indexOf(all []netlink.Addr, address netip.Addr) int {
	return slices.IndexFunc(all, func(a netlink.Addr) bool { return PrefixOf(a.IPNet).Addr() == address })
}

// replace adds to with the settings of from, and removes from.
func (s subnet) replace(from, to netip.Addr) error {
	all, err := s.addresses()
	if err != nil {
		return err
	}
	own := netlink.Addr{IPNet: ipNet(netip.PrefixFrom(to, s.prefix.Bits()))}
	old, present := indexOf(all, from), indexOf(all, to)
	if old >= 0 {
		own.Label, own.Broadcast, own.Flags = all[old].Label, all[old].Broadcast, all[old].Flags&unix.IFA_F_NOPREFIXROUTE
	}
	if to.Is6() {
		own.Flags |= unix.IFA_F_NODAD
	}
	if present >= 0 && isFurther(all[present]) { // not all of its settings can be changed in place
		if err := s.remove(all[present]); err != nil {
			return err
		}
	}
	if err := addAddress(s.h, s.link, &own); err != nil {
		return err
	}
	if err := s.replaceSources(from, to); err != nil {
		return err
	}
	if old >= 0 {
		if err := s.remove(all[old]); err != nil {
			return err
		}
	}
	return s.putFirst(to)
}

// putFirst sends the IPv4 addresses that are ahead of one to the end of the list.
func (s subnet) putFirst(address netip.Addr) error {
	all, err := s.addresses()
	if err != nil || address.Is6() {
		return err
	}
	for _, a := range all[:max(0, indexOf(all, address))] {
		a.Flags &= unix.IFA_F_NOPREFIXROUTE
		if err := s.parking([]netip.Addr{PrefixOf(a.IPNet).Addr()}, func() error {
			return errors.Join(s.remove(a), addAddress(s.h, s.link, &a))
		}); err != nil {
			return err
		}
	}
	return nil
}

func (s subnet) remove(a netlink.Addr) error {
	defer keepSecondaries(s.link.Attrs().Name, s.prefix.Addr())()
	err := errs.Except(s.h.AddrDel(s.link, &netlink.Addr{IPNet: a.IPNet}), unix.EADDRNOTAVAIL)
	return errs.WrapAs(errs.Failed, err, "take address %s off %s", a.IPNet, s.link.Attrs().Name)
}

// replaceSources changes the routes that name from as their source. Linux would delete them when that address leaves.
func (s subnet) replaceSources(from, to netip.Addr) error {
	routes, err := list(func() ([]netlink.Route, error) {
		return s.h.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Src: from.AsSlice()}, netlink.RT_FILTER_TABLE|netlink.RT_FILTER_SRC)
	})
	if err != nil {
		return errs.New(errs.Failed, "list the routes from %s: %w", from, err)
	}
	for _, r := range routes {
		if r.Table == unix.RT_TABLE_LOCAL { // the kernel keeps those in step
			continue
		}
		r.Src = to.AsSlice()
		r.Flags &= unix.RTNH_F_ONLINK // the others are reports, which a request must not have
		for _, hop := range r.MultiPath {
			hop.Flags &= unix.RTNH_F_ONLINK
		}
		if err := s.h.RouteReplace(&r); err != nil {
			return errs.New(errs.Failed, "give the route to %s the source %s: %w", r.Dst, to, err)
		}
	}
	return nil
}

// parking calls f while the loopback link has these addresses too.
func (s subnet) parking(addresses []netip.Addr, f func() error) (err error) {
	lo, err := s.h.LinkByName("lo")
	if err != nil {
		return errs.New(errs.Failed, "look for the loopback link: %w", err)
	}
	for _, address := range addresses {
		parked := heldAddress(netip.PrefixFrom(address, address.BitLen()))
		parked.Scope = unix.RT_SCOPE_HOST // so that no route takes it as its source
		if err := addAddress(s.h, lo, parked); err != nil {
			return err
		}
		defer func() {
			failed := errs.Except(s.h.AddrDel(lo, parked), unix.EADDRNOTAVAIL)
			err = errors.Join(err, errs.WrapAs(errs.Failed, failed, "take address %s off the loopback link", address))
		}()
	}
	return f()
}

// TakeFree adds an address to the host and announces it, unless the host has it. It fails if another machine has it.
func TakeFree(ctx context.Context, link string, address netip.Prefix) error {
	if has, err := HasAddress(address.Addr()); has || err != nil {
		return err
	}
	who, err := Holder(ctx, link, address, AnswersTake)
	if err != nil {
		return err
	}
	if who != "" {
		return errs.New(errs.Conflict, "%s answers at %s", who, address.Addr())
	}
	if err := HoldAddress(ctx, link, address); err != nil {
		return err
	}
	return Announce(ctx, "", address.Addr())
}
