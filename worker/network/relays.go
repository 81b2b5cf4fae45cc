package network

import (
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/conntrack"
)

// Tracked returns the conntrack entry of each TCP connection, or an untranslated flow where this host has none. It
// changes nothing.
func Tracked(all []image.Connection) (flows []Flow, err error) {
	c, err := conntrack.Open()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for _, one := range all {
		f, err := flowOf(c, one)
		if err != nil {
			return nil, err
		}
		flows = append(flows, f)
	}
	return flows, nil
}

// flowOf returns the entry of a TCP connection, or one that translates nothing.
func flowOf(c *conntrack.Conn, one image.Connection) (Flow, error) {
	switch f, found, err := c.Get(unix.IPPROTO_TCP, one.Local, one.Peer); {
	case err != nil:
		return Flow{}, errs.New(errs.Failed, "look up the connection from %s to %s: %w", one.Local, one.Peer, err)
	case found:
		return f, nil
	case one.Accepted:
		return OpenFlow(one.Peer, one.Local), nil
	}
	return OpenFlow(one.Local, one.Peer), nil
}

// AddressTowards returns the address from which this host sends to another.
func AddressTowards(other netip.Addr) (netip.Addr, error) {
	found, err := netlink.RouteGet(other.AsSlice())
	if err != nil || len(found) == 0 || found[0].Src == nil {
		return netip.Addr{}, errs.New(errs.Unavailable, "this host has no route to %s: %v", other, err)
	}
	own, _ := netip.AddrFromSlice(found[0].Src)
	return own.Unmap(), nil
}
