package network

import (
	"net/netip"

	"github.com/mdlayher/netlink"
	routes "github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
)

// Tracked returns how this host tracks the TCP connections of a container, or would. It changes nothing.
func Tracked(all []image.Connection) (flows []Flow, err error) {
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, errs.New(errs.Failed, "open the connection tracker: %w", err)
	}
	defer func() { go c.Close() }()
	for _, one := range all {
		f, err := lookUp(c, one)
		if err != nil {
			return nil, err
		}
		flows = append(flows, f)
	}
	return flows, nil
}

// lookUp returns the entry of a TCP connection, or one that translates nothing.
func lookUp(c *netlink.Conn, one image.Connection) (Flow, error) {
	// The kernel marks its answer as one part of several, and sends no last one: the acknowledgement ends it.
	found, err := track(c, nl.IPCTNL_MSG_CT_GET, netlink.Acknowledge, one.Local.Addr(), func(e *netlink.AttributeEncoder) {
		Flow{Proto: unix.IPPROTO_TCP}.tuple(e, nl.CTA_TUPLE_ORIG, one.Local, one.Peer) // this finds either direction
	})
	switch err = errs.Except(err, unix.ENOENT); {
	case err != nil:
		return Flow{}, errs.New(errs.Failed, "look up the connection from %s to %s: %w", one.Local, one.Peer, err)
	case len(found) > 0:
		return flowIn(found[0], one.Local.Addr()), nil
	case one.Accepted:
		return OpenFlow(one.Peer, one.Local), nil
	}
	return OpenFlow(one.Local, one.Peer), nil
}

// Relayed returns the flow that takes the place of f if its end at was is at now instead, and sees the other end at via,
// which is an address of this host. The other end notices nothing.
func (f Flow) Relayed(was, now, via netip.AddrPort) Flow {
	if f.Client == was {
		f.Client, f.Public, f.Masked = now, via, f.Peer()
	} else {
		f.Inner, f.Masked = now, via
	}
	return f
}

// AddressTowards returns the address from which this host sends to another.
func AddressTowards(other netip.Addr) (netip.Addr, error) {
	found, err := routes.RouteGet(other.AsSlice())
	if err != nil || len(found) == 0 || found[0].Src == nil {
		return netip.Addr{}, errs.New(errs.Unavailable, "this host has no route to %s: %v", other, err)
	}
	own, _ := netip.AddrFromSlice(found[0].Src)
	return own.Unmap(), nil
}
