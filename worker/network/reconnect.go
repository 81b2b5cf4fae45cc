package network

import (
	"context"
	"net/netip"

	"github.com/vishvananda/netlink"

	"drover/internal/errs"
)

// Disconnected reports whether a workload's namespace has lost its link and its address, as when the host's link is made
// anew.
func Disconnected(nsPath string, addr netip.Addr) (gone bool, err error) {
	err = within(nsPath, func() error {
		there, err := linkExists(eth0)
		if err == nil && !there {
			there, err = HasAddress(addr) // the workload may have renamed the link
		}
		gone = err == nil && !there
		return err
	})
	return gone, err
}

// NeedsHome reports whether Home makes a route to an address. It makes none if the host has no address beside it.
func NeedsHome(address netip.Prefix, link string) bool {
	parent, err := hostLink(link, address)
	if err != nil {
		return false
	}
	host, _ := addressBeside(parent, address.Addr()) // without one there is no route
	return host.IsValid()
}

// RestoreHome is Home for a namespace whose link to the host may be down or gone.
func RestoreHome(ctx context.Context, nsPath string, address netip.Prefix, link string) error {
	parent, err := hostLink(link, address)
	if err == nil {
		err = addHome(nsPath, parent, address.Addr())
	}
	index := 0
	if err == nil {
		err = within(nsPath, func() error {
			return withLink(HomeLink, func(_ *netlink.Handle, l netlink.Link) error { index = l.Attrs().ParentIndex; return nil })
		})
	}
	if errs.KindOf(err) == errs.NotFound { // addHome has made none
		return nil
	} else if err != nil {
		return err
	}
	err = withHandle(func(h *netlink.Handle) error {
		return h.LinkSetUp(&netlink.Device{Index: index})
	})
	if err != nil {
		return errs.New(errs.Failed, "set the link to %s up: %w", address.Addr(), err)
	}
	return Home(ctx, nsPath, address, link)
}
