package network

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/wait"
)

// withHandle runs f with a netlink socket of the calling thread's network namespace.
func withHandle(f func(*netlink.Handle) error) error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return errs.New(errs.Failed, "open a netlink socket: %w", err)
	}
	defer h.Close()
	return f(h)
}

// withLink is withHandle for one link.
func withLink(name string, f func(*netlink.Handle, netlink.Link) error) error {
	return withHandle(func(h *netlink.Handle) error {
		link, err := h.LinkByName(name)
		if isNoLink(err) {
			return errs.New(errs.NotFound, "there is no link %s here: %w", name, err)
		}
		if err != nil {
			return errs.New(errs.Failed, "look for link %s: %w", name, err)
		}
		return f(h, link)
	})
}

// list runs a netlink dump, and retries if a concurrent change made it inconsistent.
func list[T any](dump func() ([]T, error)) (all []T, err error) {
	const tries = 10
	for range tries {
		if all, err = dump(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			return all, err
		}
	}
	return nil, err
}

func isNoLink(err error) bool {
	var none netlink.LinkNotFoundError
	return errors.As(err, &none) || errors.Is(err, unix.ENODEV)
}

func linkExists(name string) (bool, error) {
	err := withLink(name, func(*netlink.Handle, netlink.Link) error { return nil })
	if errs.KindOf(err) == errs.NotFound {
		return false, nil
	}
	return err == nil, err
}

func linkUp(name string) error {
	return withLink(name, func(h *netlink.Handle, link netlink.Link) error {
		err := h.LinkSetUp(link)
		return errs.WrapAs(errs.Failed, err, "set link %s up", name)
	})
}

// removeLinks removes a namespace's links at once: the kernel takes its time with those of a namespace that ended.
func removeLinks() error {
	for _, name := range []string{eth0, HomeLink} {
		err := withLink(name, func(h *netlink.Handle, link netlink.Link) error {
			err := h.LinkDel(link)
			return errs.WrapAs(errs.Failed, errs.Except(err, unix.ENODEV), "remove link %s", name)
		})
		if err != nil && errs.KindOf(err) != errs.NotFound {
			return err
		}
	}
	return nil
}

// LinkFor names the host's link that an address would live on: the given one, or with "" the one that has an address in
// the same subnet. errs.Refused if there is none.
func LinkFor(link string, address netip.Prefix) (string, error) {
	found, err := hostLink(link, address)
	if err != nil {
		return "", err
	}
	return found.Attrs().Name, nil
}

// HostAddress returns one of this host's own addresses, with its subnet; the zero Prefix if it has none.
func HostAddress() (own netip.Prefix, err error) {
	err = withHandle(func(h *netlink.Handle) error {
		links, err := list(h.LinkList)
		if err != nil {
			return errs.New(errs.Failed, "list this host's links: %w", err)
		}
		for _, l := range links {
			if l.Attrs().Flags&net.FlagLoopback != 0 || own.IsValid() {
				continue
			}
			have, err := globalAddresses(h, l)
			if err != nil {
				return err
			}
			if len(have) > 0 {
				own = have[0]
			}
		}
		return nil
	})
	return own, err
}

func hostLink(name string, address netip.Prefix) (found netlink.Link, err error) {
	if !address.IsValid() {
		return nil, errs.New(errs.Invalid, "a service's own network needs an address of the form 10.0.0.50/24")
	}
	if name != "" {
		err := withLink(name, func(_ *netlink.Handle, l netlink.Link) error { found = l; return nil })
		if err != nil {
			return nil, errs.New(errs.Refused, "address %s cannot live here: %w", address, err).
				WithNext("name one of this host's links with --link, or leave it out")
		}
		return found, nil
	}
	err = withHandle(func(h *netlink.Handle) error {
		have, err := list(func() ([]netlink.Addr, error) { return h.AddrList(nil, netlink.FAMILY_ALL) })
		if err != nil {
			return errs.New(errs.Failed, "list this host's addresses: %w", err)
		}
		best := -1
		for _, one := range have {
			a := PrefixOf(one.IPNet)
			if a.Addr() == address.Addr() || a.Addr().IsLinkLocalUnicast() || !a.Masked().Contains(address.Addr()) || a.Bits() < best {
				continue
			}
			l, err := h.LinkByIndex(one.LinkIndex)
			if err != nil && !isNoLink(err) {
				return errs.New(errs.Failed, "look at link %d: %w", one.LinkIndex, err)
			}
			if err == nil && l.Attrs().Flags&(net.FlagLoopback|net.FlagUp) == net.FlagUp && (a.Bits() > best || one.LinkIndex < found.Attrs().Index) {
				found, best = l, a.Bits()
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if found == nil {
		return nil, errs.New(errs.Refused, "no link of this host has an address in the subnet of %s", address).
			WithNext("give the host an address in %s, on a link to that network", address.Masked())
	}
	return found, nil
}

// globalAddresses returns the link's addresses, except link-local ones.
func globalAddresses(h *netlink.Handle, link netlink.Link) ([]netip.Prefix, error) {
	have, err := list(func() ([]netlink.Addr, error) { return h.AddrList(link, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, errs.New(errs.Failed, "list the addresses of %s: %w", link.Attrs().Name, err)
	}
	var out []netip.Prefix
	for _, a := range have {
		addr, ok := netip.AddrFromSlice(a.IP)
		if ones, _ := a.Mask.Size(); ok && !addr.Unmap().IsLinkLocalUnicast() {
			out = append(out, netip.PrefixFrom(addr.Unmap(), ones))
		}
	}
	return out, nil
}

func addAddress(h *netlink.Handle, link netlink.Link, a *netlink.Addr) error {
	err := errs.Except(h.AddrAdd(link, a), unix.EEXIST)
	if err == nil && link.Attrs().Flags&net.FlagUp != 0 {
		AwaitLocal(h, a.IP)
	}
	return errs.WrapAs(errs.Failed, err, "give %s address %s", link.Attrs().Name, a.IPNet)
}

// localWithin bounds AwaitLocal. It usually takes microseconds.
const localWithin = 2 * time.Second

// AwaitLocal waits until the kernel delivers packets to an address that was just added. For IPv6 it adds the local route
// later, from a work queue, even without duplicate address detection. Until then it drops what comes for the address.
func AwaitLocal(h *netlink.Handle, ip net.IP) {
	if ip.To4() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), localWithin)
	defer cancel()
	wait.Until(ctx, 100*time.Microsecond, func() bool {
		found, _ := h.RouteGet(ip) // there may be no route yet
		return len(found) > 0 && found[0].Type == unix.RTN_LOCAL
	})
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
